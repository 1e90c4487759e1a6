package ops

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// maxDrainReason is the maximum length of a drain's reason in bytes.
const maxDrainReason = 256

func checkDrainReason(reason string) error {
	if len(reason) > maxDrainReason || strings.ContainsFunc(reason, unicode.IsControl) {
		return InvalidError(fmt.Sprintf("the reason must be one line of at most %d bytes", maxDrainReason))
	}
	return nil
}

// Nodes is like [Direct.Workers], but adds free GPUs, the reasons of drains, and the nodes that are down.
func (d Direct) Nodes(ctx context.Context) ([]Worker, error) {
	workers, err := d.Workers(ctx)
	if err == nil {
		workers, err = d.WithNodes(ctx, workers)
	}
	if err != nil {
		return nil, err
	}
	return workers, d.countGPUs(ctx, workers)
}

// WithNodes returns a copy of the workers with the reasons of drains, and with the nodes that are down.
func (d Direct) WithNodes(ctx context.Context, workers []Worker) ([]Worker, error) {
	s, err := d.client.Session(ctx)
	if err != nil {
		return nil, err
	}
	records, err := inventory.ListNodes(ctx, s)
	if err != nil {
		return nil, fmt.Errorf("list nodes: %w", err)
	}
	return withRecords(append([]Worker{}, workers...), records), nil
}

// NodeName returns the worker's name. The Name field of a worker that is gone holds its instance instead.
func (w Worker) NodeName() string {
	if w.State == WorkerGone {
		return task.InstanceName(w.Instance)
	}
	return w.Name
}

// withRecords completes the workers from their node records, and adds the nodes that have no worker.
func withRecords(workers []Worker, records []inventory.Node) []Worker {
	byName, present := make(map[string]inventory.Node), make(map[string]bool)
	for _, w := range workers {
		present[w.NodeName()] = true
	}
	for _, r := range records {
		if byName[r.Name] = r; !present[r.Name] && r.Worker != nil {
			workers = append(workers, Worker{Instance: r.Name, Name: r.Name, State: WorkerDown, Activity: WorkerDown, Stopped: r.Worker.Draining, Tasks: []task.ID{}})
		}
	}
	for i := range workers {
		w := &workers[i]
		r := byName[w.NodeName()]
		if last := r.Worker; last != nil && (w.State == WorkerDown || w.State == WorkerGone) {
			w.Host, w.Slots, w.Queues, w.Labels, w.Offers = last.Host, last.Slots, last.Queues, last.Labels, last.Offers
		}
		if r.Reason != "" && w.State != WorkerAlive {
			w.Reason, w.DrainedBy, w.DrainedAt = strings.TrimSuffix(r.Reason+"; "+w.Reason, "; "), r.DrainedBy, r.DrainedAt
		}
	}
	slices.SortStableFunc(workers, func(a, b Worker) int { return cmp.Compare(a.Instance, b.Instance) })
	return workers
}

// countGPUs sets the GPUs field of the workers that offer GPUs.
func (d Direct) countGPUs(ctx context.Context, workers []Worker) error {
	taskOf := func(unit task.ID) task.ID {
		id, _, _ := strings.Cut(string(unit), ".")
		return task.ID(id)
	}
	demands := make(map[task.ID]task.Demand)
	for _, w := range workers {
		for _, unit := range w.Tasks {
			if w.Offers[task.GPUs] > 0 {
				demands[taskOf(unit)] = task.Demand{}
			}
		}
	}
	tasks, err := d.Specs(ctx, slices.Collect(maps.Keys(demands)))
	for _, t := range tasks {
		demands[t.ID] = t.Spec.Demand()
	}
	for i, w := range workers {
		total, used := w.Offers[task.GPUs]*placement.WholeGPU, int64(0)
		if total == 0 {
			continue
		}
		isAvailable := w.State == WorkerAlive
		for _, unit := range w.Tasks {
			demand := demands[taskOf(unit)]
			used = min(total, used+demand.Needs[task.GPUs]*placement.WholeGPU+demand.Needs[task.MilliGPUs])
			isAvailable = isAvailable && !demand.Exclusive
		}
		if workers[i].GPUs = (&GPUCounts{Used: float64(used) / placement.WholeGPU}); isAvailable {
			workers[i].GPUs.Free = float64(total-used) / placement.WholeGPU
		}
	}
	return err
}

// GPUCounts describes a worker's GPUs. GPU shares count as fractions.
type GPUCounts struct {
	Used float64 `json:"used"` // The GPUs of the assigned tasks.
	Free float64 `json:"free"` // The unassigned GPUs, or 0 if the worker accepts no tasks.
}

// RemoveNode deletes the record of a node that is down, including its drain.
func (d Direct) RemoveNode(ctx context.Context, name string) error {
	workers, err := d.Workers(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(workers, func(w Worker) bool { return w.NodeName() == name || w.Instance == name }) {
		return InvalidError(fmt.Sprintf("%s is not down: stop its worker, and wait until it has no tasks", name))
	}
	s, err := d.client.Session(ctx)
	if err != nil {
		return err
	}
	if r, err := inventory.GetNode(ctx, s, name); err != nil || !r.Exists() {
		return fmt.Errorf("remove %.100q: %w", name, cmp.Or(err, submit.ErrNoWorker))
	}
	err = zkretry.Reconnecting(d.client.Session).Do(ctx, func(s *coordinator.Session) error { return inventory.RemoveNode(ctx, s, name) })
	return d.audit(ctx, err, "workers rm", name, "")
}
