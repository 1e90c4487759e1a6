package taskstore

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// An attempt is disconnected while its worker is not registered, and its assignment has a tolerance and may have
// started. Every client derives the state here, and reads nothing extra while all workers are registered.

// DisconnectedWorkers returns the workers that have disconnected attempts.
func DisconnectedWorkers(ctx context.Context, s *coordinator.Session) ([]placement.Worker, error) {
	lists := s.ReadEach(ctx, []coordinator.Read{coordinator.ReadChildren(task.AssignPath), coordinator.ReadChildren(task.WorkersPath)})
	if err := cmp.Or(lists[0].Err, lists[1].Err); err != nil {
		return nil, ignoreMissing(err)
	}
	var workers []placement.Worker
	registered := slices.Sorted(slices.Values(lists[1].Names))
	for _, instance := range lists[0].Names {
		if _, ok := slices.BinarySearch(registered, instance); !ok {
			workers = append(workers, placement.Worker{Instance: instance})
		}
	}
	err := cmp.Or(readUnits(ctx, s, workers), readDisconnected(ctx, s, workers))
	return slices.DeleteFunc(workers, func(w placement.Worker) bool { return len(w.Disconnected) == 0 }), err
}

// readDisconnected sets the Disconnected field of the workers that are not alive.
func readDisconnected(ctx context.Context, s *coordinator.Session, workers []placement.Worker) (err error) {
	for i := 0; i < len(workers) && err == nil; i++ {
		if w := &workers[i]; !w.Alive && len(w.Units) > 0 {
			w.Disconnected, err = disconnectedUnits(ctx, s, w.Instance, w.Units)
		}
	}
	return err
}

func disconnectedUnits(ctx context.Context, s *coordinator.Session, instance string, names []string) (_ map[string]array.Assignment, err error) {
	found := make(map[string]array.Assignment)
	read := func(name string) coordinator.Read {
		return coordinator.ReadData(task.AssignmentsPath(instance) + "/" + name)
	}
	for i, got := range readEach(ctx, s, names, read) {
		if a := array.ParseAssignment(got.Bytes); a.Tolerance() > 0 && !isIdleShare(names[i], got.Bytes) {
			found[names[i]] = a
		}
		err = cmp.Or(err, ignoreUnreadable(got.Err))
	}
	return found, err
}

func isIdleShare(name string, data []byte) bool {
	_, isShare := records.CutGangShare(name)
	return isShare && !records.ParseGangShare(data).HasStarted()
}

// TaskOfUnit returns the task that a child of an assignment list belongs to.
func TaskOfUnit(name string) task.ID {
	if u, _, isRange := array.ParseUnit(name); isRange {
		return u.Task.TaskID()
	}
	id, _, _ := strings.Cut(name, ".")
	return task.ID(id)
}

// markDisconnected marks the assigned tasks that have an attempt, a range or a share on a disconnected worker.
func (all Assignments) markDisconnected(workers []placement.Worker) {
	for _, w := range workers {
		for name := range w.Disconnected {
			if a, ok := all[TaskOfUnit(name)]; ok {
				a.Disconnected = true
				a.Cancelling = a.Cancelling || slices.Contains(w.Units, wholeArrayOrder(name))
				all[TaskOfUnit(name)] = a
			}
		}
	}
}

// wholeArrayOrder returns the name of the order that cancels all elements of a range's array, or "" for other units.
func wholeArrayOrder(name string) string {
	u, _, isRange := array.ParseUnit(name)
	if !isRange {
		return ""
	}
	u.Range = array.Range{First: 0, Last: task.MaxElements - 1}
	return u.Name() + task.CancelSuffix
}
