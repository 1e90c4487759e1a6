package server

import (
	"context"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/task"
)

func (s *Server) routeRetries() {
	handle(s, api.GetRetries, func(c *call, ctx context.Context, in api.TaskPath) (retries.Outcome, error) {
		return c.queue.Outcome(ctx, in.ID)
	})
	handleStream(s, api.WaitWithRetries, func(c *call, ctx context.Context, in api.RefQuery, _ func(api.None) error) (api.Outcome, error) {
		r, err := c.queue.WaitWithRetries(ctx, in.Ref())
		if err != nil {
			return api.Outcome{}, err
		}
		return c.outcome(ctx, r)
	})
	handle(s, api.GetRepairedArray, func(c *call, ctx context.Context, in api.RepairedArrayQuery) (ops.RepairedArray, error) {
		r, err := ops.ReadRepairedArray(ctx, c.queue, in.ID)
		if !in.Spans {
			r.Spans = nil
		}
		return r, err
	})
	handleStream(s, api.DistinctTasks, streamIDs(s.queue.Distinct))
	handleStream(s, api.ReadMergedResults, func(c *call, ctx context.Context, in api.ElementQuery, send func(ops.ElementResult) error) (api.None, error) {
		_, s, err := c.selectInRuns(ctx, in.RefQuery, in.Body, false)
		if err == nil {
			s, err = c.widen(ctx, s, in.Body)
		}
		if err != nil {
			return acknowledge(err)
		}
		return acknowledge(c.queue.MergedResults(ctx, s, send))
	})
}

// widen replaces a retry of some elements with the array that it completes, unless the request selects elements.
func (c *call) widen(ctx context.Context, s ops.Selection, f api.ElementFilter) (ops.Selection, error) {
	if f.Positions != nil || len(f.Select) > 0 {
		return s, nil
	}
	whole, _, err := ops.WholeArray(ctx, c.queue, s)
	if err != nil || whole.ID == s.ID {
		return s, err
	}
	if o, err := c.queue.Outcome(ctx, whole.ID); err != nil || len(o.Retries()) == 0 {
		return s, err
	}
	return whole, c.checkOwner(ctx, whole.ID)
}

// selectRepaired selects elements from all runs of an array. The caller must own each run.
func (c *call) selectRepaired(ctx context.Context, id task.ID, texts []string) (r ops.RepairedArray, s ops.Selection, err error) {
	which, err := parseSelections(id, texts)
	if err != nil {
		return r, s, err
	}
	if r, err = ops.ReadRepairedArray(ctx, c.queue, id); err != nil {
		return r, s, err
	}
	if err := c.checkOwner(ctx, r.Runs...); err != nil {
		return r, s, err
	}
	if r.Gone != "" {
		c.warn("elements may be missing, because the elements of the earlier run " + string(r.Gone) + " are not stored")
	}
	s, err = r.Select(which...)
	return r, s, err
}

// selectInRuns selects elements of one run, and returns a nil array. It merges the array's runs instead if the
// request asks for that, or names an element that the run has reused.
func (c *call) selectInRuns(ctx context.Context, of api.RefQuery, f api.ElementFilter, merge bool) (*ops.RepairedArray, ops.Selection, error) {
	if !merge {
		s, err := c.selectElements(ctx, of, f)
		if err == nil && len(f.Select) > 0 {
			merge, err = ops.SelectsReused(ctx, c.queue, s)
		}
		if err != nil || !merge {
			return nil, s, err
		}
	}
	r, s, err := c.selectRepaired(ctx, of.ID, f.Select)
	if err == nil && len(s.Ranges) == 0 {
		err = ops.ErrNoElements
	}
	return &r, s, err
}
