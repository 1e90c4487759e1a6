// Package orderblock decides whether a finished task blocks its order key.
//
// A failed task blocks its key. So does a step of a scheduled run that a failure or the run's timeout has kept from
// succeeding, because the next run would otherwise overtake it. The master holds back the later tasks with the key,
// and clients let a repair take the blocker's place.
//
// A skipped or cancelled step blocks only if it has a mark, which the master writes no later than the step's status.
// Masters of version 1.2.0 write no marks, and let the later tasks run.
package orderblock

import (
	"context"
	"errors"
	"fmt"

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
}

// A Verdict describes the effect of a task on its order key.
type Verdict uint8

const (
	// Free means that the task does not block its key.
	Free Verdict = iota
	// Blocking means that the later tasks with the key must wait.
	Blocking
	// Unneeded means that no failure has caused the skip of a marked step. The master must release the key,
	// because the records of the cause may be deleted before the step.
	Unneeded
)

// Examine returns the effect of a task on its order key. After an error, the check may be repeated.
func (c Checker) Examine(ctx context.Context, id task.ID) (Verdict, error) {
	t, err := c.load(ctx, id)
	if err != nil || t.Place != taskstore.Live || !t.IsFinished() || t.Status == task.StatusDone {
		return Free, err
	}
	if t.Spec.OrderKey == "" || t.Spec.OrderContinue || t.Spec.AllowFailure {
		return Free, nil
	}
	has := func(mark string) bool {
		_, exists := t.Children[mark]
		return exists
	}
	switch {
	case has(orderkey.ReleasedName):
		return Free, nil
	case t.Status.IsFailure():
		return Blocking, nil
	case has(orderkey.TimeoutName) && t.Last().SkippedFor != id:
	case has(orderkey.SkippedName):
		if followsFailure, err := c.followsFailure(ctx, t); err != nil || !followsFailure {
			return Unneeded, err
		}
	default:
		return Free, nil
	}
	// A master of version 1.2.0 does not release such a step when it runs again.
	if newest, err := c.Newest(ctx, id); err != nil || newest != id {
		return Free, err
	}
	return Blocking, nil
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

// followsFailure follows a skipped step to the task that has caused the skip, and reports whether that task has
// failed. A deleted cause counts as a failure, because the master releases the other steps when they are skipped.
func (c Checker) followsFailure(ctx context.Context, t taskstore.Snapshot) (_ bool, err error) {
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
	}
	return t.Status.IsFailure() && !t.Spec.Tolerates(t.Status), nil
}

// load returns a task with its last attempt and its marks. A missing task has the place [taskstore.Gone].
func (c Checker) load(ctx context.Context, id task.ID) (taskstore.Snapshot, error) {
	isMark := func(name string) bool {
		return name == orderkey.ReleasedName || name == orderkey.SkippedName || name == orderkey.TimeoutName
	}
	t, err := taskstore.Load(ctx, c.Session, id, taskstore.Parts{Attempts: 1, Children: isMark})
	if errors.Is(err, taskstore.ErrNoTask) {
		return taskstore.Snapshot{ID: id, Place: taskstore.Gone}, nil
	}
	return t, err
}
