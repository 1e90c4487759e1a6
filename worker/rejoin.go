package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records/restorepause"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/task"
)

// errTooLate means that a suspended instance cannot register again.
var errTooLate = fmt.Errorf("%w: the master has stopped waiting for this worker", coordinator.ErrSessionLost)

// maxClaims is the number of assignments that one transaction adopts. Each holds up to 2 KiB of its spec.
const maxClaims = 256

// tryRejoin registers a suspended instance in a new session, and adopts its attempts in the same transaction.
//
// The transaction rewrites each assignment that has a tolerance. The master takes a task from a lost worker by
// deleting the version of the assignment that it read when it began to wait, so only one of them can succeed.
// A registration of an earlier session is replaced, so the master never sees a worker leave during a reload.
func (i *instance) tryRejoin(ctx context.Context, registration []byte) error {
	if err := i.s.Sync(ctx, task.AssignPath); err != nil {
		return err
	}
	claims, err := i.readClaims(ctx)
	if err != nil {
		return err
	}
	path := task.WorkerPath(i.name)
	_, isRegistered, err := i.s.Exists(ctx, path)
	if err != nil {
		return err
	}
	_, hasList, err := i.s.Exists(ctx, task.AssignmentsPath(i.name))
	if err != nil {
		return err
	}
	if !hasList || i.tree != i.w.suspended.tree || !isRegistered && len(claims) == 0 {
		return errTooLate
	}
	if !isRegistered {
		if err := i.checkRestoredAssignments(ctx); err != nil {
			return err
		}
	}
	for ; len(claims) > maxClaims && err == nil; claims = claims[maxClaims:] {
		_, err = i.s.Multi(ctx, claims[:maxClaims]...)
	}
	if err == nil {
		ops := append(claims, coordinator.CheckOp(task.AssignmentsPath(i.name), coordinator.AnyVersion))
		if isRegistered {
			ops = append(ops, coordinator.DeleteOp(path, coordinator.AnyVersion))
		}
		_, err = i.s.Multi(ctx, append(ops, coordinator.CreateOp(path, registration, coordinator.Ephemeral))...)
	}
	if coordinator.IsOutdated(err) {
		return fmt.Errorf("%w: %w", coordinator.ErrTryLater, err)
	}
	return err
}

// checkRestoredAssignments returns errTooLate if a restore has brought back an assignment that the instance is not
// running. The instance would start that task again, although the restore has paused its queue.
func (i *instance) checkRestoredAssignments(ctx context.Context) error {
	pause, isPaused, err := i.s.Exists(ctx, restorepause.Path)
	if err != nil || !isPaused {
		return err
	}
	names, _, err := i.s.Children(ctx, task.AssignmentsPath(i.name))
	if err != nil {
		return lookup.UnlessMissing(err)
	}
	isRunning := make(map[string]bool)
	for a := range i.runs {
		isRunning[string(a.task)] = true
	}
	names = slices.DeleteFunc(names, func(name string) bool { return isRunning[name] || strings.HasSuffix(name, task.CancelSuffix) })
	pathOf := func(name string) string { return task.AssignmentPath(i.name, task.ID(name)) }
	for _, got := range lookup.GetEach(ctx, i.s, names, pathOf) {
		if err := lookup.UnlessMissing(got.Err); err != nil {
			return err
		}
		if got.Err == nil && got.Stat.Czxid <= pause.Czxid {
			return errTooLate
		}
	}
	return nil
}

// readClaims returns the operations that adopt the running attempts. It kills the attempts whose assignments are gone.
func (i *instance) readClaims(ctx context.Context) (claims []coordinator.Op, err error) {
	list := slices.Collect(maps.Keys(i.runs))
	pathOf := func(a *assignment) string { return task.AssignmentPath(i.name, a.task) }
	for n, got := range lookup.GetEach(ctx, i.s, list, pathOf) {
		a, path := list[n], pathOf(list[n])
		isOwn := got.Err == nil && got.Stat.Czxid == a.attempt.fence
		if errors.Is(got.Err, coordinator.ErrNoNode) && a.attempt.unit == nil {
			path = task.CancelPath(i.name, a.task)
			got.Bytes, got.Stat, got.Err = i.s.Get(ctx, path)
			isOwn = got.Err == nil
		}
		switch {
		case got.Err != nil && !errors.Is(got.Err, coordinator.ErrNoNode):
			return nil, got.Err
		case !isOwn:
			i.dropRun(a)
		case a.survives():
			claims = append(claims, coordinator.SetOp(path, got.Bytes, got.Stat.Version))
		}
	}
	return claims, nil
}

// dropRun kills an attempt whose task the master has taken away, and suppresses its report. An attempt whose command
// has already finished completes its uploads, because the master may still ask for its result.
func (i *instance) dropRun(a *assignment) {
	if a.phase == running {
		a.phase = stopping
		i.slots.stopping++
	}
	if i.w.lateResults.isCompleting(a) {
		return
	}
	a.attempt.moved.Store(true)
	i.runs[a](ErrMoved)
	i.w.commands.killSurvivor(a)
}

// abandonSuspended closes the suspended instance after errTooLate. The next instance gets a new name.
func (w *Worker) abandonSuspended() {
	i := w.suspended
	w.endSuspension()
	for a, stop := range i.runs {
		if w.lateResults.detach(a, stop) {
			delete(i.runs, a)
		}
	}
	i.interruptRuns(errDeregistered)
	w.launcher.Revoke(i.number)
	w.former = append(w.former, i.name)
}
