package server

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"golang.org/x/sync/errgroup"
)

func (s *Server) routeTasks() {
	handle(s, api.ListTasks, func(c *call, ctx context.Context, in api.ListQuery) (ops.TaskList, error) {
		q, err := in.Query()
		if err != nil {
			return ops.TaskList{}, invalid(err)
		}
		l, err := c.queue.List(ctx, q)
		l.Tasks = c.redactTasks(l.Tasks)
		return l, err
	})
	handleStream(s, api.AllTasks, (*call).allTasks)
	handleStream(s, api.MatchTasks, streamIDs(s.queue.Matching))
	handle(s, api.LookupTasks, func(c *call, ctx context.Context, in api.Body[api.TaskIDs]) (api.Tasks, error) {
		if err := checkBatch(len(in.Body.IDs)); err != nil {
			return api.Tasks{}, err
		}
		tasks, err := c.queue.Lookup(ctx, uniqueIDs(in.Body.IDs))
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

func (c *call) getTask(ctx context.Context, in api.TaskQuery) (ops.Details, error) {
	if in.Wait > api.MaxWait {
		return ops.Details{}, invalidf("wait is %s, must be at most %s", in.Wait, api.MaxWait)
	}
	if in.Wait > 0 {
		waiting, cancel := context.WithTimeout(ctx, in.Wait)
		defer cancel()
		if _, err := c.queue.Wait(waiting, in.Ref()); err != nil && waiting.Err() == nil {
			return ops.Details{}, err
		}
	}
	d, err := c.queue.Describe(ctx, in.ID, ops.Lookups{Retry: in.Retries, Pending: in.Pending})
	return c.redactDetails(d), err
}

// waitTasks reports each task when it finishes. A temporary error ends the whole stream, so that
// the client continues on another master.
func (c *call) waitTasks(ctx context.Context, in api.Body[api.WaitRequest], send func(api.Waited) error) (api.Unfinished, error) {
	refs := make([]ops.Ref, len(in.Body.IDs), len(in.Body.IDs)+len(in.Body.Refs))
	for i, id := range in.Body.IDs {
		refs[i].ID = id
	}
	for _, ref := range in.Body.Refs {
		id, err := task.ParseID(string(ref.ID))
		if ref.ID = id; err != nil {
			return api.Unfinished{}, invalid(err)
		}
		refs = append(refs, ref)
	}
	if err := checkBatch(len(refs)); err != nil {
		return api.Unfinished{}, err
	}
	if err := c.reserve(int64(len(refs)-1) * costPerWait); err != nil {
		return api.Unfinished{}, err
	}
	g, ctx := errgroup.WithContext(ctx)
	waiting, cancel := ctx, func() {}
	if in.Body.Wait != nil {
		waiting, cancel = context.WithTimeout(ctx, time.Duration(*in.Body.Wait))
	}
	defer cancel()
	var mu sync.Mutex // protects end
	end := api.Unfinished{Unfinished: []task.ID{}}
	positions := make(map[ops.Ref][]int) // Repetitions of a task share one wait and one copy of its result.
	for i, ref := range refs {
		ref.Joined = false
		positions[ref] = append(positions[ref], i)
	}
	for ref, at := range positions {
		// report sends a frame for each of the task's positions from "first" on.
		report := func(first int, w api.Waited) (err error) {
			for _, i := range at {
				if w.Index, w.ID = i, ref.ID; i >= first && err == nil {
					err = send(w)
				}
			}
			return err
		}
		g.Go(func() error {
			// Read the result first, so that a wait of zero still reports finished tasks.
			ref := c.queue.Attach(ref)
			r, err := c.queue.Result(ctx, ref)
			if errors.Is(err, submit.ErrNotEnded) {
				if stamp := ref.CurrentStamp(); ref.Stamp == "" && stamp != "" {
					_ = report(len(in.Body.IDs), api.Waited{Stamp: stamp}) // A failed write cancels ctx.
				}
				if r, err = c.queue.Wait(waiting, ref); err != nil && waiting.Err() != nil && ctx.Err() == nil {
					mu.Lock()
					defer mu.Unlock()
					end.Unfinished = append(end.Unfinished, slices.Repeat([]task.ID{ref.ID}, len(at))...)
					return nil
				}
			}
			if errors.Is(err, submit.ErrNoTask) {
				return report(0, api.Waited{Error: api.NewProblem(err)})
			}
			if err != nil {
				return err
			}
			outcome, err := c.outcome(ctx, r)
			if err != nil {
				return err
			}
			return report(0, api.Waited{Outcome: &outcome})
		})
	}
	err := g.Wait()
	slices.SortFunc(end.Unfinished, task.CompareIDs)
	return end, err
}
