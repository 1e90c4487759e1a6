package server

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func (s *Server) routeControl() {
	controlOne := func(action ops.Action) func(*call, context.Context, api.TaskPath) (api.None, error) {
		return func(c *call, ctx context.Context, in api.TaskPath) (api.None, error) {
			return acknowledge(ops.ControlOne(ctx, c.queue, action, in.ID))
		}
	}
	handle(s, api.CancelTask, func(c *call, ctx context.Context, in api.CancelQuery) (api.None, error) {
		if in.UnlessRunning {
			return acknowledge(ops.CancelUnlessRunning(ctx, c.queue, ops.Ref{ID: in.ID}))
		}
		return acknowledge(ops.ControlOne(ctx, c.queue, ops.Cancel, in.ID))
	})
	handle(s, api.HoldTask, controlOne(ops.Hold))
	handle(s, api.ReleaseTask, (*call).releaseTask)
	handle(s, api.RemoveTask, controlOne(ops.Remove))
	handle(s, api.SignalTask, func(c *call, ctx context.Context, in api.SignalQuery) (api.Count, error) {
		reached, err := c.queue.Signal(ctx, in.ID, in.Body)
		return api.Count{Count: reached}, err
	})
	handle(s, api.JoinTask, (*call).joinTask)
	handleStream(s, api.ControlTasks, (*call).controlTasks)
	handleStream(s, api.CancelTrees, (*call).cancelTrees)
	s.routeEdit()
	s.routeJournals()
	s.routeRepairs()
	handle(s, api.RequestCancel, func(c *call, ctx context.Context, in api.CancelRequestQuery) (ops.Ref, error) {
		if in.UnlessRunning {
			return c.queue.RequestCancelUnlessRunning(ctx, in.Ref())
		}
		return c.queue.RequestCancel(ctx, in.Ref())
	})
	handleStream(s, api.AwaitCancel, func(c *call, ctx context.Context, in api.CancelRequestPath, _ func(api.None) error) (api.None, error) {
		return acknowledge(c.queue.AwaitCancel(ctx, in.Ref(), ops.Ref{ID: in.Request}))
	})
}

// releaseTask releases a task. The task may finish before a client repeats its call, and the repeat must not be refused.
//
// A receipt therefore records that the call has found the task unfinished. The receipt precedes the release, so a crash of
// the master cannot lose it. It is enough even if the release has not followed: the task has then finished in a way that
// a release would have allowed. Unlike a claim of [once], it never blocks the repeat.
//
// A workflow gets the receipt only if it is held, because the repeat then finds its gates instead of its hold.
func (c *call) releaseTask(ctx context.Context, in api.TaskPath) (api.None, error) {
	if !c.hasGeneratedKey() {
		return acknowledge(ops.ControlOne(ctx, c.queue, ops.Release, in.ID))
	}
	key := c.key + " releases " + string(in.ID)
	found, err := c.queue.Specs(ctx, []task.ID{in.ID})
	if err == nil && len(found) == 1 && found[0].Ended.IsZero() && (found[0].Spec.Workflow == nil || found[0].State == submit.StateHeld) {
		c.record(ctx, key, api.None{})
	}
	err = ops.ControlOne(ctx, c.queue, ops.Release, in.ID)
	if errors.Is(err, submit.ErrFinal) || errors.Is(err, submit.ErrGate) {
		if wasAccepted, readErr := c.receipts.Exists(ctx, c.grant.Holder(), key); wasAccepted || readErr != nil {
			err = readErr
		}
	}
	return acknowledge(err)
}

// ownTargets removes the tasks of other owners from the targets of a bulk operation. It fails if a filter
// has matched only such tasks.
func (c *call) ownTargets(ctx context.Context, t api.Targets, send func(api.TaskReport) error) (ops.Targets, error) {
	var denied error
	ids, err := c.ownTasks(ctx, t.IDs, func(id task.ID, err error) {
		if !t.Matched {
			_ = send(api.TaskReport{ID: id, Error: api.NewProblem(err)}) // A failed write cancels ctx.
		} else if errors.Is(err, api.ErrForbidden) {
			denied = err
		}
	})
	if err == nil && len(ids) == 0 {
		err = denied
	}
	ids = slices.DeleteFunc(ids, func(id task.ID) bool {
		err := c.permitsTask(ctx, id)
		if err != nil {
			_ = send(api.TaskReport{ID: id, Error: api.NewProblem(err)})
		}
		return err != nil
	})
	return ops.Targets{IDs: ids, Matched: t.Matched}, err
}

func (c *call) controlTasks(ctx context.Context, in api.Body[api.ControlRequest], send func(api.TaskReport) error) (api.None, error) {
	targets, err := c.ownTargets(ctx, in.Body.Targets, send)
	if err != nil {
		return acknowledge(err)
	}
	targets.ConfirmWithin = task.Duration(in.Body.ConfirmWithin)
	ctx, cancel := withWait(ctx, in.Body.Wait)
	defer cancel()
	return acknowledge(c.queue.Control(ctx, in.Body.Action, targets, c.reporter(send)))
}

func (c *call) cancelTrees(ctx context.Context, in api.Body[api.TreeRequest], _ func(api.None) error) (api.None, error) {
	var refused error
	targets, err := c.ownTargets(ctx, api.Targets{IDs: in.Body.IDs, Matched: in.Body.Matched}, func(r api.TaskReport) error {
		refused = cmp.Or(refused, r.Error.Err())
		return nil
	})
	if err = cmp.Or(err, refused); err != nil {
		return acknowledge(err)
	}
	err = c.queue.CancelTrees(ctx, ops.Trees{Roots: targets.IDs, Matched: targets.Matched, Permission: c.grant.Permission()})
	if errors.Is(err, ops.ErrDescendantsRemain) {
		err = forbidden(err)
	}
	return acknowledge(err)
}

// reporter returns the function that streams the reports of a bulk operation. Once the client is gone, it does not
// encode the remaining errors, of which there can be millions.
func (c *call) reporter(send func(api.TaskReport) error) func(task.ID, error) {
	return func(id task.ID, err error) {
		if context.Cause(c.r.Context()) != context.Canceled {
			_ = send(api.TaskReport{ID: id, Error: api.NewProblem(err)}) // A failed write cancels the context.
		}
	}
}

// withWait limits how long a request waits for the active master. 0 means no limit.
func withWait(ctx context.Context, wait api.Duration) (context.Context, context.CancelFunc) {
	if wait <= 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, time.Duration(wait))
}
