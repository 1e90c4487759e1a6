package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func (s *Server) routeTasks() {
	handle(s, api.ListTasks, func(c *call, ctx context.Context, in api.ListQuery) (ops.TaskList, error) {
		now := time.Now()
		q, err := in.QueryAt(now)
		if err != nil {
			return ops.TaskList{}, invalid(err)
		}
		end, err := c.beginBulkRead(ctx)
		if err != nil {
			return ops.TaskList{}, err
		}
		defer end()
		q.MaxBytes = maxListBytes
		l, err := c.queue.List(ctx, q)
		l.Tasks, l.Next = c.redactTasks(l.Tasks), in.NextCursor(l.Next, in.Cursor, now)
		return l, err
	})
	handleStream(s, api.AllTasks, (*call).allTasks)
	handleStream(s, api.MatchTasks, streamIDs(s.queue.Matching))
	handle(s, api.LookupTasks, func(c *call, ctx context.Context, in api.Body[api.TaskIDs]) (api.Tasks, error) {
		if err := checkBatch(len(in.Body.IDs)); err != nil {
			return api.Tasks{}, err
		}
		tasks, err := c.lookUp(ctx, uniqueIDs(in.Body.IDs))
		return api.Tasks{Tasks: c.redactTasks(tasks)}, err
	})
	handle(s, api.GetTask, (*call).getTask)
	handle(s, api.GetOutcome, func(c *call, ctx context.Context, in api.RefQuery) (api.Outcome, error) {
		r, err := c.queue.Result(ctx, in.Ref())
		if err != nil {
			return api.Outcome{}, err
		}
		return c.outcome(ctx, r)
	})
	handle(s, api.GetProgress, func(c *call, ctx context.Context, in api.RefQuery) (task.Progress, error) {
		p, err := c.queue.Progress(ctx, in.Ref())
		if err == nil && !c.mayReadTask(ctx, in.ID) {
			p = publicProgress(p)
		}
		return p, err
	})
	handle(s, api.ExplainTask, func(c *call, ctx context.Context, in api.TaskPath) (ops.Explanation, error) {
		return c.queue.Explain(ctx, in.ID)
	})
	handle(s, api.GetPendingReason, func(c *call, ctx context.Context, in api.Body[api.TaskIDs]) (ops.Reason, error) {
		return c.queue.PendingReason(ctx, in.Body.IDs...)
	})
	handle(s, api.CountRunning, func(c *call, ctx context.Context, in api.Body[api.TaskIDs]) (api.Count, error) {
		n, err := c.queue.Running(ctx, in.Body.IDs)
		return api.Count{Count: n}, err
	})
	handleStream(s, api.WaitTasks, (*call).waitTasks)
}

// lookUp reads tasks in batches, until their specs exceed maxListBytes.
func (c *call) lookUp(ctx context.Context, ids []task.ID) (all []ops.Task, err error) {
	end, err := c.beginBulkRead(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	size := 0
	for batch := range slices.Chunk(ids, ownerBatch) {
		tasks, err := c.queue.Lookup(ctx, batch)
		if err != nil {
			return nil, err
		}
		for _, t := range tasks {
			size += len(t.Spec.Encode())
		}
		if all = append(all, tasks...); size > maxListBytes {
			return nil, fmt.Errorf("%w: the tasks have more than %d MiB; request fewer tasks", coordinator.ErrTooLarge, maxListBytes>>20)
		}
	}
	return all, nil
}

// uniqueIDs returns the IDs in order, without repetitions. Otherwise a short request that repeats the
// ID of a large task would make the server read gigabytes.
func uniqueIDs(ids []task.ID) []task.ID {
	seen := make(map[task.ID]bool, len(ids))
	return slices.DeleteFunc(slices.Clone(ids), func(id task.ID) bool {
		repeated := seen[id]
		seen[id] = true
		return repeated
	})
}

func (c *call) allTasks(ctx context.Context, in api.ListQuery, send func(ops.Task) error) (api.None, error) {
	q, err := in.Query()
	if err != nil {
		return acknowledge(invalid(err))
	}
	for t, err := range c.queue.All(ctx, q) {
		if err == nil && (q.Before == "" || task.CompareIDs(t.ID, q.Before) < 0) { // All ignores the cursor.
			err = send(c.redactTask(t))
		}
		if err != nil {
			return acknowledge(err)
		}
	}
	return acknowledge(nil)
}

// streamIDs returns a handler that streams the result of a search in batches.
func streamIDs(search func(context.Context, submit.Query) ([]task.ID, error)) func(*call, context.Context, api.ListQuery, func(api.TaskIDs) error) (api.None, error) {
	return func(_ *call, ctx context.Context, in api.ListQuery, send func(api.TaskIDs) error) (api.None, error) {
		q, err := in.Query()
		if err != nil {
			return acknowledge(invalid(err))
		}
		ids, err := search(ctx, q)
		for batch := range slices.Chunk(ids, api.MaxBatch) {
			if err == nil {
				err = send(api.TaskIDs{IDs: batch})
			}
		}
		return acknowledge(err)
	}
}
