package taskstore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/workerhealth"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// An Assignment describes which worker holds a task, and the task's state on that worker. For an array or a
// workflow, it names one of the workers that hold elements or steps.
type Assignment struct {
	Instance   string // empty if the task is not assigned
	Cancelling bool   // the worker is stopping the task
	Running    bool   // the task occupies a slot
	Elements   int    // the number of an array's running elements

	// Disconnected is true if a part of the attempt may still be running on a worker that has lost its session.
	Disconnected bool

	Registration *task.Registration // nil for a dead worker, an array or a workflow
	listed       int64              // the server's zxid when the assignment was listed; 0 if unknown
	isWhole      bool               // the worker holds the task itself, not elements or steps
}

// Assignments maps tasks to their assignments.
type Assignments map[task.ID]Assignment

// Current describes the attempt that is assigned to a worker. Only one of its times is set.
type Current struct {
	Number              int
	Worker              string
	Assigned, Cancelled time.Time
	LostAfter           time.Duration
}

// A Locator returns the active master's view of the workers that may hold the given tasks, or false if the master
// does not respond. The view misses no worker, because the master records an assignment before it writes it.
type Locator func(ctx context.Context, s *coordinator.Session, ids []task.ID) ([]placement.Worker, bool)

// FewWorkers is the number of workers up to which a view of one task reads their znodes. For more workers, it
// uses the master's copy, which may be a moment old.
const FewWorkers = 32

// Locate returns the assignments of the given tasks, and possibly of others.
func Locate(ctx context.Context, s *coordinator.Session, master Locator, ids []task.ID) (_ Assignments, err error) {
	if len(ids) == 0 {
		return nil, nil
	}
	workers, ok := master(ctx, s, ids)
	if !ok {
		return AllAssignments(ctx, s)
	}
	if len(workers) <= FewWorkers {
		err = cmp.Or(readUnits(ctx, s, workers), readRegistrations(ctx, s, workers))
	}
	err = cmp.Or(err, readDisconnected(ctx, s, workers))
	return AssignmentsOf(workers), err
}

// AllAssignments returns the assignments of all tasks. It takes up to two reads per worker.
func AllAssignments(ctx context.Context, s *coordinator.Session) (Assignments, error) {
	workers, err := BusyWorkers(ctx, s, nil)
	if err == nil {
		err = cmp.Or(readRegistrations(ctx, s, workers), readDisconnected(ctx, s, workers))
	}
	return AssignmentsOf(workers), err
}

// BusyWorkers returns the workers that have assignments, without their registrations. If tasks are given and the
// cluster is large, it asks the master, and omits the workers that hold none of them.
func BusyWorkers(ctx context.Context, s *coordinator.Session, master Locator, ids ...task.ID) ([]placement.Worker, error) {
	instances, _, err := s.Children(ctx, task.AssignPath)
	if err != nil {
		return nil, ignoreMissing(err)
	}
	workers := make([]placement.Worker, len(instances))
	for i, instance := range instances {
		workers[i].Instance = instance
	}
	if len(ids) > 0 && len(workers) > FewWorkers {
		if holders, ok := master(ctx, s, ids); ok {
			workers = holders
		}
	}
	err = readUnits(ctx, s, workers)
	return slices.DeleteFunc(workers, func(w placement.Worker) bool { return len(w.Units) == 0 }), err
}

// ReadWorker reads all znodes of a worker instance, and also returns the time of its registration. It reads the
// assignments last, so that a worker that has exited cleanly does not appear dead with assignments.
func ReadWorker(ctx context.Context, s *coordinator.Session, instance string) (placement.Worker, time.Time, error) {
	got := s.ReadEach(ctx, []coordinator.Read{
		coordinator.ReadData(task.WorkerPath(instance)),
		coordinator.ReadData(task.AssignmentsPath(instance)),
		coordinator.ReadChildren(task.AssignmentsPath(instance)),
	})
	registration, drain, units := got[0], got[1], got[2]
	w := placement.Worker{
		Instance: instance, Alive: registration.Err == nil, Registration: string(registration.Bytes),
		Drained: task.ParseDrain(drain.Bytes).Draining, Units: units.Names,
	}
	err := cmp.Or(ignoreMissing(registration.Err), ignoreUnreadable(drain.Err), ignoreMissing(units.Err))
	if err == nil && task.ParseRegistration(registration.Bytes).Failing != "" {
		data, _, readErr := s.Get(ctx, workerhealth.Path+"/"+instance)
		w.Health, err = workerhealth.Parse(data), ignoreUnreadable(readErr)
	}
	if err == nil && !w.Alive {
		w.Disconnected, err = disconnectedUnits(ctx, s, instance, w.Units)
	}
	return w, registration.Stat.Ctime, err
}

func readUnits(ctx context.Context, s *coordinator.Session, workers []placement.Worker) (err error) {
	read := func(w placement.Worker) coordinator.Read {
		return coordinator.ReadChildren(task.AssignmentsPath(w.Instance))
	}
	for i, got := range readEach(ctx, s, workers, read) {
		workers[i].Units, workers[i].Zxid = got.Names, got.Zxid
		err = cmp.Or(err, ignoreMissing(got.Err))
	}
	return err
}

func readRegistrations(ctx context.Context, s *coordinator.Session, workers []placement.Worker) (err error) {
	read := func(w placement.Worker) coordinator.Read { return coordinator.ReadData(task.WorkerPath(w.Instance)) }
	for i, got := range readEach(ctx, s, workers, read) {
		workers[i].Registration, workers[i].Alive = string(got.Bytes), got.Err == nil
		err = cmp.Or(err, ignoreUnreadable(got.Err))
	}
	return err
}

// AssignmentsOf returns the assignments of the given workers. A worker starts its units in order, and soon hands back
// any that it has no slot for. A worker with n slots is therefore assumed to run its n oldest units.
func AssignmentsOf(workers []placement.Worker) Assignments {
	all := make(Assignments)
	for _, w := range workers {
		a, slots := Assignment{Instance: w.Instance, listed: w.Zxid, isWhole: true}, 0
		if w.Alive {
			r := task.ParseRegistration([]byte(w.Registration))
			a.Registration, slots = &r, r.Slots+r.Lent-r.Stopping
		}
		var units []task.ID
		cancelled := make(map[task.ID]bool)
		for _, name := range w.Units {
			if _, isShare := records.CutGangShare(name); isShare {
				continue
			}
			if _, isOrder, _ := array.ParseUnit(name); isOrder { // The range keeps its assignment until it has stopped.
				continue
			}
			unit, isCancelled := task.CutCancel(name)
			units = append(units, task.ID(unit))
			if isCancelled {
				cancelled[task.ID(unit)] = true
			}
		}
		slots -= len(cancelled)
		slices.SortFunc(units, task.CompareIDs)
		for _, unit := range slices.Compact(units) {
			a.Cancelling, a.Running = cancelled[unit], !cancelled[unit] && slots > 0
			if a.Running {
				slots--
			}
			if _, ok := w.Disconnected[string(unit)]; ok {
				a.Running = !a.Cancelling
			}
			all.add(unit, a)
		}
	}
	all.markDisconnected(workers)
	return all
}

// add records the assignment of a task or of a range of elements.
func (all Assignments) add(unit task.ID, a Assignment) {
	u, _, isRange := array.ParseUnit(string(unit))
	if !isRange {
		all[unit] = a
		return
	}
	whole := all[u.Task.TaskID()]
	whole.Instance = min(cmp.Or(whole.Instance, a.Instance), a.Instance)
	if a.Running { // a range runs one element at a time
		whole.Running = true
		whole.Elements++
	}
	all[u.Task.TaskID()] = whole
}

// of returns the assignment of an unfinished task. A workflow is assigned or running if one of its steps is.
func (all Assignments) of(t *Snapshot) Assignment {
	a := all[t.ID]
	for _, id := range t.steps() {
		a.Instance, a.Running = cmp.Or(a.Instance, all[id].Instance), a.Running || all[id].Running
	}
	return a
}

// steps returns the steps of a workflow that is not held.
func (t *Snapshot) steps() []task.ID {
	if t.Manifest == nil || t.Held {
		return nil
	}
	m, _ := workflow.ParseManifest(t.Manifest) // the master reports a corrupt manifest
	return m.IDs()
}

// Attach adds the assignment to a snapshot that was loaded after the assignments were read. If an attempt has ended
// in between, Attach replaces the snapshot.
func (all Assignments) Attach(ctx context.Context, s *coordinator.Session, t *Snapshot, parts Parts) (err error) {
	if len(all) == 0 || !t.isUnfinished() {
		return nil
	}
	t.Assignment = all.of(t)
	if a := t.Assignment; a.listed > 0 && a.listed < t.stat.Pzxid {
		sameWorker := func(context.Context, *coordinator.Session, []task.ID) ([]placement.Worker, bool) {
			return []placement.Worker{{Instance: a.Instance}}, true
		}
		*t, err = LoadAssigned(ctx, s, sameWorker, t.ID, parts)
	}
	if errors.Is(err, ErrNoTask) {
		return nil
	}
	return err
}

// maxLocates limits how often [LoadAssigned] looks for the worker of a task whose attempts keep ending.
const maxLocates = 5

// LoadAssigned is like [Load], but includes the task's assignment. If the task's attempts are shorter than a
// lookup, the snapshot shows the moment at which the last of them ended.
func LoadAssigned(ctx context.Context, s *coordinator.Session, master Locator, id task.ID, parts Parts) (Snapshot, error) {
	for tries := 0; ; tries++ {
		t, err := Load(ctx, s, id, parts)
		if err != nil || !t.isUnfinished() || tries == maxLocates {
			return t, err
		}
		all, err := Locate(ctx, s, master, append(t.steps(), id))
		t.Assignment = all.of(&t)
		if err == nil {
			t.Current, err = all.Current(ctx, s, id)
		}
		if err == nil {
			err = t.checkUnchanged(ctx, s)
		}
		if !errors.Is(err, errChanged) && !errors.Is(err, coordinator.ErrNoNode) {
			return t, err
		}
	}
}

// IsOutdated reports whether the znodes of an unfinished task may have changed. An assignment is no such change.
func (t *Snapshot) IsOutdated(ctx context.Context, s *coordinator.Session) bool {
	return t.checkUnchanged(ctx, s) != nil
}

// checkUnchanged returns errChanged or [coordinator.ErrNoNode] if the snapshot of an unfinished task is outdated.
func (t *Snapshot) checkUnchanged(ctx context.Context, s *coordinator.Session) error {
	now := Stats(ctx, s, t.ID)[0]
	switch {
	case now.Err != nil || now.Stat == t.stat:
		return now.Err
	case t.Spec.Array != nil && t.Assignment.Instance != "" && !t.Held: // its children change all the time
		return expectMissing(s.ReadEach(ctx, []coordinator.Read{coordinator.ReadExists(task.StatusPath(t.ID))})[0])
	}
	return errChanged
}

// Current reads the assignment znode of a task. It returns the zero value if the task is not assigned, or is an
// array. The error is [coordinator.ErrNoNode] if the assignment has ended since it was listed.
func (all Assignments) Current(ctx context.Context, s *coordinator.Session, id task.ID) (Current, error) {
	a := all[id]
	if !a.isWhole {
		return Current{}, nil
	}
	cur := Current{Worker: a.Instance}
	path, since := task.AssignmentPath(a.Instance, id), &cur.Assigned
	if a.Cancelling {
		path, since = task.CancelPath(a.Instance, id), &cur.Cancelled
	}
	data, stat, err := s.Get(ctx, path)
	if errors.Is(err, coordinator.ErrNoAuth) {
		err = nil
	}
	assigned := task.ParseAssignment(data)
	cur.Number, cur.LostAfter, *since = assigned.Attempt, time.Duration(assigned.LostAfter), stat.Ctime
	if err != nil || cur.Number > 0 {
		return cur, err
	}
	// A hand-made assignment has no attempt number. The worker derives the number in the same way.
	names, _, err := s.Children(ctx, task.Path(id))
	cur.Number = task.LastAttempt(names) + 1
	return cur, ignoreMissing(err)
}

// Stats returns the Stat of each given task's assignment znode. It omits arrays and assignments that have ended.
func (all Assignments) Stats(ctx context.Context, s *coordinator.Session, ids []task.ID) (_ map[task.ID]coordinator.Stat, err error) {
	stats := make(map[task.ID]coordinator.Stat)
	read := func(id task.ID) coordinator.Read {
		return coordinator.ReadExists(task.AssignmentPath(all[id].Instance, id))
	}
	for i, got := range readEach(ctx, s, ids, read) {
		if got.Err == nil {
			stats[ids[i]] = got.Stat
		}
		err = cmp.Or(err, ignoreUnreadable(got.Err))
	}
	return stats, err
}
