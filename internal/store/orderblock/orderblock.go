// Package orderblock decides whether a finished task blocks its order key.
//
// A failed task blocks its key. So does a step of a scheduled run that a failure or the run's timeout has kept from
// succeeding, because the next run would otherwise overtake it. The master holds back the later tasks with the key,
// and clients let a repair take the blocker's place.
package orderblock

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/record/orderkey"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A Checker examines stored tasks.
type Checker struct {
	Session *coordinator.Session
	Retries *lookup.Finder

	// Deadline returns the time at which an unfinished workflow times out, or the zero time. It may be nil if the
	// caller examines only the steps of finished workflows.
	Deadline func(context.Context, taskstore.Snapshot) (time.Time, error)
}

// Blocks reports whether a task blocks its order key. After an error, the check may be repeated.
func (c Checker) Blocks(ctx context.Context, id task.ID) (bool, error) {
	t, err := c.load(ctx, id)
	if err != nil || t.Place != taskstore.Live || !t.IsFinished() || t.Status == task.StatusDone {
		return false, err
	}
	if t.Spec.OrderKey == "" || t.Spec.OrderContinue || t.Spec.AllowFailure {
		return false, nil
	}
	isScheduledStep := t.Spec.StepOf != "" && !t.Spec.ScheduledAt.IsZero()
	if !t.Status.IsFailure() && !isScheduledStep {
		return false, nil
	}
	if _, isReleased := t.Children[orderkey.ReleasedName]; isReleased {
		return false, nil
	}
	if t.Status.IsFailure() {
		return true, nil
	}
	if isPrevented, err := c.wasPrevented(ctx, t); err != nil || !isPrevented {
		return false, err
	}
	// A master of version 1.2.0 does not mark such a step when it runs again.
	newest, err := c.Newest(ctx, id)
	return newest == id, err
}

// Newest returns the finished retry that has replaced a task, or else the task itself.
func (c Checker) Newest(ctx context.Context, id task.ID) (task.ID, error) {
	o, err := c.Retries.Outcome(ctx, c.Session, id, lookup.Everything)
	if errors.Is(err, lookup.ErrNoTask) || errors.Is(err, lookup.ErrDamaged) || errors.Is(err, coordinator.ErrNoAuth) {
		return id, nil
	}
	if err != nil || o.Status == "" {
		return id, err
	}
	return o.Decider, nil
}

// wasPrevented follows a skipped or cancelled step to the task that has caused its state. It returns false if the
// step was not needed, or if somebody has cancelled it. An unknown cause counts as a failure.
func (c Checker) wasPrevented(ctx context.Context, t taskstore.Snapshot) (_ bool, err error) {
	for t.Status == task.StatusSkipped {
		cause := t.Last().SkippedFor
		if cause == "" || task.CompareIDs(cause, t.ID) >= 0 { // The step's condition was false.
			return false, nil
		}
		if t, err = c.load(ctx, cause); err != nil {
			return false, err
		}
	}
	switch {
	case t.Place == taskstore.Gone || t.Denied != nil:
		return true, nil
	case !t.IsFinished(): // The master may write a chain of skips in any order.
		return false, fmt.Errorf("the skip of %s has not been recorded yet", t.ID)
	case t.Status == task.StatusCancelled && t.Spec.StepOf != "":
		return c.hasTimedOut(ctx, t)
	}
	return t.Status.IsFailure() && !t.Spec.Tolerates(t.Status), nil
}

// clockTolerance allows for the error in the master's estimate of the server's clock.
const clockTolerance = time.Second

// hasTimedOut reports whether the timeout of its workflow has cancelled a step.
func (c Checker) hasTimedOut(ctx context.Context, step taskstore.Snapshot) (bool, error) {
	w, err := c.load(ctx, step.Spec.StepOf)
	if err != nil || w.Place != taskstore.Live || w.IsFinished() || c.Deadline == nil {
		return w.Status == task.StatusExpired, err
	}
	deadline, err := c.Deadline(ctx, w)
	return !deadline.IsZero() && step.Ended.After(deadline.Add(-clockTolerance)), err
}

// load returns a task with its last attempt and its release mark. A missing task has the place [taskstore.Gone].
func (c Checker) load(ctx context.Context, id task.ID) (taskstore.Snapshot, error) {
	isMark := func(name string) bool { return name == orderkey.ReleasedName }
	t, err := taskstore.Load(ctx, c.Session, id, taskstore.Parts{Attempts: 1, Children: isMark})
	if errors.Is(err, taskstore.ErrNoTask) {
		return taskstore.Snapshot{ID: id, Place: taskstore.Gone}, nil
	}
	return t, err
}
