package client

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// errStopped ends a stream whose consumer has stopped iterating.
var errStopped = errors.New("the iteration was stopped")

func idList(ids []task.ID) api.Body[api.TaskIDs] {
	return api.Body[api.TaskIDs]{Body: api.TaskIDs{IDs: ids}}
}

// List implements [ops.Inspector].
func (c *Client) List(ctx context.Context, q submit.Query) (ops.TaskList, error) {
	return call(ctx, c, api.ListTasks, api.NewListQuery(q))
}

// All implements [ops.Inspector].
func (c *Client) All(ctx context.Context, q submit.Query) iter.Seq2[ops.Task, error] {
	return func(yield func(ops.Task, error) bool) {
		q := q
		_, err := stream(ctx, c, api.AllTasks, func() api.ListQuery { return api.NewListQuery(q) }, func(t ops.Task) error {
			if q.Before = t.ID; !yield(t, nil) {
				return errStopped
			}
			return nil
		})
		if err != nil && !errors.Is(err, errStopped) {
			yield(ops.Task{}, err)
		}
	}
}

// Matching implements [ops.Inspector].
func (c *Client) Matching(ctx context.Context, q submit.Query) ([]task.ID, error) {
	return c.collectIDs(ctx, api.MatchTasks, q)
}

func (c *Client) collectIDs(ctx context.Context, route api.Stream[api.ListQuery, api.TaskIDs, api.None], q submit.Query) (ids []task.ID, err error) {
	request := func() api.ListQuery {
		ids = nil
		return api.NewListQuery(q)
	}
	_, err = stream(ctx, c, route, request, func(batch api.TaskIDs) error {
		ids = append(ids, batch.IDs...)
		return nil
	})
	return ids, err
}

// Lookup implements [ops.Inspector].
func (c *Client) Lookup(ctx context.Context, ids []task.ID) (tasks []ops.Task, err error) {
	for batch := range slices.Chunk(ids, api.MaxBatch) {
		out, err := call(ctx, c, api.LookupTasks, idList(batch))
		if half := len(batch) / 2; half > 0 && errors.Is(err, coordinator.ErrTooLarge) { // The tasks have large specs.
			var rest []ops.Task
			if out.Tasks, err = c.Lookup(ctx, batch[:half]); err == nil {
				rest, err = c.Lookup(ctx, batch[half:])
			}
			out.Tasks = append(out.Tasks, rest...)
		}
		if err != nil {
			return nil, err
		}
		tasks = append(tasks, out.Tasks...)
	}
	return tasks, nil
}

// TaskWithKey implements [ops.Inspector].
func (c *Client) TaskWithKey(ctx context.Context, key string) (task.ID, error) {
	ref, err := call(ctx, c, api.FindKey, api.KeyQuery{Key: key})
	return ref.ID, err
}

// Describe implements [ops.Inspector].
func (c *Client) Describe(ctx context.Context, id task.ID, with ops.Lookups) (ops.Details, error) {
	d, err := call(ctx, c, api.GetTask, api.TaskQuery{RefQuery: api.NewRefQuery(ops.Ref{ID: id}), Retries: with.Retry, Pending: with.Pending})
	for i, run := range d.Runs {
		if run.Exit != nil { // In JSON, this field hides the field of the embedded attempt.
			d.Runs[i].Attempt.Exit = *run.Exit
		}
	}
	return d, err
}

// Explain implements [ops.Inspector].
func (c *Client) Explain(ctx context.Context, id task.ID) (ops.Explanation, error) {
	return call(ctx, c, api.ExplainTask, api.TaskPath{ID: id})
}

// PendingReason implements [ops.Inspector].
func (c *Client) PendingReason(ctx context.Context, ids ...task.ID) (ops.Reason, error) {
	return call(ctx, c, api.GetPendingReason, idList(ids[:min(len(ids), api.MaxBatch)]))
}

// Running implements [ops.Inspector].
func (c *Client) Running(ctx context.Context, ids []task.ID) (int, error) {
	out, err := call(ctx, c, api.CountRunning, idList(ids))
	return out.Count, err
}

// reportGrace is how long a bulk request continues after its deadline, to receive the last reports.
const reportGrace = 2 * time.Second

// Control implements [ops.Controller]. The master applies the deadline of ctx, because only the master
// can report which requests were queued but not confirmed.
func (c *Client) Control(ctx context.Context, action ops.Action, targets ops.Targets, report func(task.ID, error)) error {
	return streamReports(ctx, c, api.ControlTasks, report, func(wait api.Duration) api.ControlRequest {
		return api.ControlRequest{
			Action: action, Targets: api.Targets{IDs: targets.IDs, Matched: targets.Matched},
			Wait: wait, ConfirmWithin: api.Duration(targets.ConfirmWithin),
		}
	})
}

// streamReports sends a bulk request that waits for the active master until the deadline of ctx.
func streamReports[R any](ctx context.Context, c *Client, route api.Stream[api.Body[R], api.TaskReport, api.None], report func(task.ID, error), request func(wait api.Duration) R) error {
	sending, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stop(nil)
	defer context.AfterFunc(ctx, func() {
		if deadline, ok := ctx.Deadline(); ok && !time.Now().Before(deadline) {
			time.AfterFunc(reportGrace, func() { stop(context.Cause(ctx)) })
		} else {
			stop(context.Cause(ctx))
		}
	})()
	_, err := stream(sending, c, route, func() api.Body[R] {
		var wait api.Duration
		if deadline, ok := ctx.Deadline(); ok {
			wait = api.Duration(max(time.Until(deadline), time.Millisecond))
		}
		return api.Body[R]{Body: request(wait)}
	}, func(r api.TaskReport) error {
		report(r.ID, r.Error.Err())
		return nil
	})
	return err
}

// RequestCancel implements [ops.Controller]. The Ref is zero if a request whose response was lost has cancelled the task.
func (c *Client) RequestCancel(ctx context.Context, ref ops.Ref) (ops.Ref, error) {
	return c.requestCancel(ctx, ref, api.CancelCondition{})
}

// RequestCancelUnlessRunning implements [ops.Controller].
func (c *Client) RequestCancelUnlessRunning(ctx context.Context, ref ops.Ref) (ops.Ref, error) {
	return c.requestCancel(ctx, ref, api.CancelCondition{UnlessRunning: true})
}

func (c *Client) requestCancel(ctx context.Context, ref ops.Ref, condition api.CancelCondition) (request ops.Ref, err error) {
	in := api.CancelRequestQuery{RefQuery: api.NewRefQuery(ref), CancelCondition: condition}
	mayBeStored := false
	err = c.retry(ctx, api.Route(api.RequestCancel), func(ctx context.Context, base string) (err error) {
		request, err = callOnce(ctx, c, base, api.RequestCancel, in)
		if o, ok := err.(*outage); ok && o.unknown {
			mayBeStored = true
		}
		return err
	})
	if mayBeStored && errors.Is(err, submit.ErrFinal) {
		if r, _ := c.Result(ctx, ref); r.Status == task.StatusCancelled {
			return ops.Ref{}, nil
		}
	}
	return request, err
}

// AwaitCancel implements [ops.Controller].
func (c *Client) AwaitCancel(ctx context.Context, ref, request ops.Ref) error {
	if request.ID == "" {
		return nil
	}
	in := api.CancelRequestPath{RefQuery: api.NewRefQuery(ref), Request: request.ID}
	_, err := stream(ctx, c, api.AwaitCancel, fixed(in), func(api.None) error { return nil })
	return err
}

// CancelTrees implements [ops.Controller].
func (c *Client) CancelTrees(ctx context.Context, trees ops.Trees) error {
	in := api.Body[api.TreeRequest]{Body: api.TreeRequest{IDs: trees.Roots, Matched: trees.Matched}}
	_, err := stream(ctx, c, api.CancelTrees, fixed(in), func(api.None) error { return nil })
	return err
}
