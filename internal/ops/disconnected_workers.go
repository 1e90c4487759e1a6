package ops

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// disconnectionReasons describes the disconnected workers of an active task.
func (d Direct) disconnectionReasons(ctx context.Context, id task.ID) (reasons []Reason, err error) {
	workers, err := d.client.Disconnected(ctx, id)
	for _, instance := range slices.Sorted(maps.Keys(workers)) {
		text := fmt.Sprintf("its worker %s is %s", instance, disconnectedText(workers[instance]))
		reasons = append(reasons, Reason{Text: text, Topic: "workers", Remedy: "mw workers dead " + instance + ", if its machine is off"})
	}
	return reasons, err
}

func disconnectedText(tolerance time.Duration) string {
	return fmt.Sprintf("disconnected, and has up to %s to return before its work is reassigned", tolerance)
}

// DisconnectedHolders returns the disconnected workers that hold a part of the given tasks, or of their steps.
func DisconnectedHolders(ctx context.Context, q Queue, ids []task.ID) ([]Worker, error) {
	workers, err := q.Workers(ctx)
	workers = slices.DeleteFunc(workers, func(w Worker) bool { return !w.Disconnected })
	var holders []Worker
	for _, w := range workers {
		held, err := q.Lookup(ctx, views(w.Tasks, submit.TaskOf))
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(held, func(t Task) bool { return slices.Contains(ids, t.ID) || slices.Contains(ids, t.Spec.StepOf) }) {
			holders = append(holders, w)
		}
	}
	return holders, err
}

// DeathRisk is the warning that front ends show to an administrator who declares a node dead.
const DeathRisk = "if the node is in fact running, its commands continue beside their next attempts until their tolerance ends"

// A Death is an administrator's statement that a node runs no commands.
type Death struct {
	Reason string `json:"reason,omitempty"` // Why the node is known to be dead. It is recorded in the audit log.

	// Connected extends the statement to the node's registered workers. A worker that is alive stops its tasks
	// immediately and stays drained. Any other worker loses its tasks when its session expires.
	Connected bool `json:"connected,omitempty"`
}

// DeclareDead makes the master recover the tasks of a node's disconnected workers without waiting for their
// tolerances. The name is a node's name or a worker instance. See [DeathRisk].
func (d Direct) DeclareDead(ctx context.Context, name string, death Death) ([]DrainResult, error) {
	if err := checkDrainReason(death.Reason); err != nil {
		return nil, err
	}
	workers, err := d.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	workers = slices.DeleteFunc(workers, func(w Worker) bool { return w.NodeName() != name && w.Instance != name })
	if len(workers) == 0 {
		return nil, fmt.Errorf("declare %.100q dead: %w", name, submit.ErrNoWorker)
	}
	isRegistered := func(w Worker) bool { return w.State != WorkerGone && w.State != WorkerDown }
	if !death.Connected && !slices.ContainsFunc(workers, func(w Worker) bool { return !isRegistered(w) }) {
		return nil, InvalidError(fmt.Sprintf(`%s is connected: if it has just failed, wait until "mw workers" shows it as disconnected; `+
			`to move the tasks of a live worker, run "mw drain --deadline 1s %[1]s"`, name))
	}
	workers = slices.DeleteFunc(workers, func(w Worker) bool { return w.State == WorkerDown || isRegistered(w) && !death.Connected })
	declared := views(workers, func(w Worker) DrainResult { return DrainResult{Instance: w.Instance, Tasks: len(w.Tasks)} })
	if len(declared) == 0 {
		return declared, nil
	}
	return declared, d.audit(ctx, d.declareDead(ctx, workers, death.Reason), "workers dead", name, death.Reason)
}

func (d Direct) declareDead(ctx context.Context, workers []Worker, reason string) error {
	s, err := d.client.Session(ctx)
	if err != nil {
		return err
	}
	for _, w := range workers {
		if err := inventory.DeclareDead(ctx, s, w.Instance, reason); err != nil {
			return fmt.Errorf("declare %s dead: %w", w.Instance, zkretry.Unfinished(err))
		}
	}
	return nil
}

// OnePerNode merges the instances that are gone into another instance of their node, preferably a registered one. The
// result keeps their tasks. Registered workers stay separate, because several can share a name.
func OnePerNode(workers []Worker) (merged []Worker) {
	index := make(map[string]int)
	for _, w := range workers {
		if w.State != WorkerGone {
			index[w.NodeName()], merged = len(merged), append(merged, w)
		}
	}
	for _, w := range workers {
		if w.State != WorkerGone {
			continue
		}
		if i, ok := index[w.NodeName()]; ok {
			merged[i].Tasks = slices.Concat(merged[i].Tasks, w.Tasks)
			merged[i].Disconnected = merged[i].Disconnected || w.Disconnected && merged[i].State == WorkerGone
		} else {
			index[w.NodeName()], merged = len(merged), append(merged, w)
		}
	}
	slices.SortStableFunc(merged, func(a, b Worker) int { return cmp.Compare(a.Instance, b.Instance) })
	return merged
}
