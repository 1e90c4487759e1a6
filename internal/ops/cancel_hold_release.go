package ops

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Targets are the tasks that a bulk operation applies to.
type Targets struct {
	IDs     []task.ID `json:"ids"`
	Matched bool      `json:"matched,omitempty"` // True if the IDs come from a filter, newest first. False if a user named them.

	// ConfirmWithin limits how long a cancellation waits for the master once its requests are stored. 0 means no limit.
	ConfirmWithin task.Duration `json:"-"`
}

// An Action is a change to a task that the master carries out.
type Action string

// These are the actions of [Direct.Control].
const (
	Cancel  Action = task.ControlCancel
	Hold    Action = task.ControlHold
	Release Action = task.ControlRelease
	Remove  Action = records.BulkRemove // Deletes a finished task and its output.
)

// ErrUnconfirmed is reported for a request that was queued, but whose context or ConfirmWithin time ended
// before a master confirmed it. A master will still carry it out.
var ErrUnconfirmed = submit.ErrUnconfirmed

// Control applies an action to each task and waits for the master to confirm it. It calls the
// report function once per task, sequentially. A task that has already finished is reported with
// [submit.ErrFinal] if a user named it, and is omitted if a filter matched it. [Remove] applies only
// to finished tasks; see [submit.Client.RemoveMany]. If Control returns an error, some requests were
// not sent. The action also applies to the steps of a workflow, but a release opens only the gates that a user
// named, and reports [submit.ErrGate] otherwise. Cancelling a named task that was resumed cancels the task that
// continues it.
func (d Direct) Control(ctx context.Context, action Action, targets Targets, report func(task.ID, error)) error {
	cancel := func(ctx context.Context, ids []task.ID, answered func(task.ID, error)) error {
		return d.client.CancelManyWithin(ctx, ids, time.Duration(targets.ConfirmWithin), answered)
	}
	send := map[Action]func(context.Context, []task.ID, func(task.ID, error)) error{
		Cancel: cancel, // The master cancels the steps of a workflow by itself.
		Hold:   d.hold, Release: d.releaser(targets.Matched), Remove: d.client.RemoveMany,
	}[action]
	if send == nil {
		return InvalidError(fmt.Sprintf("unknown action %.40q", action))
	}
	ids, hasBegun := targets.IDs, false
	if !targets.Matched {
		if action == Cancel {
			ids, report = d.cancellable(ctx, ids, report)
		} else {
			ids = d.eligible(ctx, action, ids, report)
		}
		if action == Remove {
			var err error
			if hasBegun, err = d.removeSteps(ctx, ids); err != nil {
				return err
			}
		}
	}
	if len(ids) == 0 {
		return nil
	}
	answered := confirmations(ctx, targets, report)
	if action == Cancel && !targets.Matched {
		confirm := answered
		answered = func(id task.ID, err error) { confirm(id, d.awaitCancelledArray(ctx, id, err)) }
	}
	err := d.auditRequest(ctx, audit.ForTasks(action.command(), ids...), func() error { return send(ctx, ids, answered) })
	return unfinishedIf(hasBegun, err)
}

// command returns the name of the command that performs the action.
func (a Action) command() string {
	if a == Remove {
		return "rm"
	}
	return string(a)
}

// eligible returns the tasks whose state allows the action. It passes the other tasks to the report
// function immediately, so that they are reported even if no master is running.
func (d Direct) eligible(ctx context.Context, action Action, ids []task.ID, report func(task.ID, error)) (eligible []task.ID) {
	for _, id := range ids {
		switch _, err := d.client.Handle(id).Result(ctx); {
		case action == Remove && err == nil, action != Remove && errors.Is(err, submit.ErrNotEnded):
			eligible = append(eligible, id)
		case err == nil:
			report(id, submit.ErrFinal)
		default:
			report(id, err)
		}
	}
	return eligible
}

// cancellable is like eligible, but replaces each resumed task with the task that continues it. It also returns a
// report function that converts the IDs back.
func (d Direct) cancellable(ctx context.Context, ids []task.ID, report func(task.ID, error)) ([]task.ID, func(task.ID, error)) {
	resumed := make(map[task.ID][]task.ID) // the named tasks, by the task that continues them
	targets := d.eligible(ctx, Cancel, ids, func(id task.ID, err error) {
		var next task.ID
		if errors.Is(err, submit.ErrFinal) {
			next, err = d.continuedBy(ctx, id)
		}
		if err != nil {
			report(id, err)
			return
		}
		resumed[next] = append(resumed[next], id)
	})
	for _, next := range slices.Sorted(maps.Keys(resumed)) {
		if slices.Contains(targets, next) {
			resumed[next] = append(resumed[next], next)
		} else {
			targets = append(targets, next)
		}
	}
	return targets, func(id task.ID, err error) {
		if len(resumed[id]) == 0 {
			report(id, err)
		}
		for _, named := range resumed[id] {
			report(named, err)
		}
	}
}

// continuedBy returns the unfinished task that has resumed a finished task. The error is [submit.ErrFinal] if there is
// none.
func (d Direct) continuedBy(ctx context.Context, id task.ID) (next task.ID, _ error) {
	err := d.withSnapshot(ctx, id, func(s *coordinator.Session, t *taskstore.Snapshot) (err error) {
		if t.Status != task.StatusDone {
			t, err = d.continuation(ctx, s, t)
		}
		next = t.ID
		return err
	})
	if err == nil && next == id || errors.Is(err, submit.ErrNoTask) {
		err = submit.ErrFinal
	}
	return next, err
}

// ControlOne applies an action to one task.
func ControlOne(ctx context.Context, c Controller, action Action, id task.ID) error {
	var reported error
	err := c.Control(ctx, action, Targets{IDs: []task.ID{id}}, func(_ task.ID, err error) { reported = err })
	return errors.Join(err, reported)
}

// RequestCancel queues a cancel request without waiting for a master. The error wraps
// [submit.ErrFinal] if the task has already finished, unless an unfinished task has resumed it. That task is then
// cancelled instead.
func (d Direct) RequestCancel(ctx context.Context, ref Ref) (Ref, error) {
	return d.requestCancelOfLastRun(ctx, ref, (*submit.Handle).RequestCancel)
}

// RequestCancelUnlessRunning is like [Direct.RequestCancel], but the master changes nothing if a worker has the task
// or one of its elements. [Direct.AwaitCancel] then returns [submit.ErrRunning]. The master refuses a workflow.
func (d Direct) RequestCancelUnlessRunning(ctx context.Context, ref Ref) (Ref, error) {
	return d.requestCancelOfLastRun(ctx, ref, (*submit.Handle).RequestCancelUnlessRunning)
}

// A cancelRequester stores a request to cancel a task.
type cancelRequester func(*submit.Handle, context.Context) (*submit.Handle, error)

func (d Direct) requestCancelOfLastRun(ctx context.Context, ref Ref, store cancelRequester) (Ref, error) {
	request, err := d.requestCancel(ctx, ref, store)
	if !errors.Is(err, submit.ErrFinal) {
		return request, err
	}
	switch next, failed := d.continuedBy(ctx, ref.ID); {
	case failed == nil:
		return d.requestCancel(ctx, Ref{ID: next}, store)
	case !errors.Is(failed, submit.ErrFinal):
		return request, failed
	}
	return request, err
}

func (d Direct) requestCancel(ctx context.Context, ref Ref, store cancelRequester) (request Ref, err error) {
	h := d.handleOf(ref)
	send := func() error {
		sent, err := store(h, ctx)
		request = NewRef(sent)
		return err
	}
	if d.unaudited {
		err = send()
	} else if _, err = h.Result(ctx); errors.Is(err, submit.ErrNotEnded) {
		err = d.auditRequest(ctx, audit.ForTasks("cancel", ref.ID), send)
	} else {
		err = send()
	}
	return request, err
}

// CancelOne cancels one task, and waits until the cancellation is recorded.
func CancelOne(ctx context.Context, c Controller, ref Ref) error {
	request, err := c.RequestCancel(ctx, ref)
	if err != nil {
		return err
	}
	return c.AwaitCancel(ctx, ref, request)
}

// CancelUnlessRunning is like [CancelOne], for [Direct.RequestCancelUnlessRunning].
func CancelUnlessRunning(ctx context.Context, c Controller, ref Ref) error {
	request, err := c.RequestCancelUnlessRunning(ctx, ref)
	if err != nil {
		return err
	}
	return c.AwaitCancel(ctx, ref, request)
}

// AwaitCancel waits until a master has carried out a request from [Direct.RequestCancel].
func (d Direct) AwaitCancel(ctx context.Context, ref, request Ref) error {
	return d.awaitCancelledArray(ctx, ref.ID, d.handleOf(ref).AwaitCancel(ctx, d.handleOf(request)))
}

// awaitCancelledArray completes the master's answer to a cancel request. The master answers for an array when it has
// recorded the elements, and records the array's own state afterwards.
func (d Direct) awaitCancelledArray(ctx context.Context, id task.ID, answer error) error {
	if answer != nil {
		return answer
	}
	// The cancellation is recorded, so a failed read is not an error of the operation.
	if tasks, _ := d.Specs(ctx, []task.ID{id}); len(tasks) == 0 || tasks[0].Spec.Array == nil || !tasks[0].Ended.IsZero() {
		return nil
	}
	if s, err := d.Select(ctx, id); err == nil && !s.hasUnfinished() {
		_, _ = d.Wait(ctx, s.Ref)
	}
	return nil
}
