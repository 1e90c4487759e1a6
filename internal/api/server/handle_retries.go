package server

import (
	"context"
	"fmt"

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
		s, err := c.selectForMerge(ctx, in.RefQuery, in.Body)
		if err != nil {
			return acknowledge(err)
		}
		return acknowledge(c.queue.MergedResults(ctx, s, send))
	})
}

// selectForMerge selects elements for an operation that merges an array with its retries. It replaces a retry of
// some elements with the array that it completes, unless the request selects only elements of that retry.
func (c *call) selectForMerge(ctx context.Context, of api.RefQuery, f api.ElementFilter) (ops.Selection, error) {
	if o, _ := c.queue.Outcome(ctx, of.ID); o.Current != "" && f.Positions == nil { // The selection reports any error.
		if err := c.checkReader(ctx, o.Current); err != nil {
			return ops.Selection{}, err
		}
		of.ID = o.Current
	}
	s, isReused, err := c.selectInRun(ctx, of, f)
	if err == nil && isReused {
		_, s, err = c.selectInRuns(ctx, of, f, true)
	}
	if err != nil || f.Positions != nil || len(f.Select) > 0 {
		return s, err
	}
	whole, _, err := ops.WholeArray(ctx, c.queue, s)
	if err != nil || whole.ID == s.ID {
		return s, err
	}
	if o, err := c.queue.Outcome(ctx, whole.ID); err != nil || len(o.Retries()) == 0 {
		return s, err
	}
	return whole, c.checkReader(ctx, whole.ID)
}

// selectRepaired selects elements from all runs of an array.
func (c *call) selectRepaired(ctx context.Context, id task.ID, texts []string) (r ops.RepairedArray, s ops.Selection, err error) {
	which, err := parseSelections(id, texts)
	if err != nil {
		return r, s, err
	}
	if r, err = ops.ReadRepairedArray(ctx, c.queue, id); err != nil {
		return r, s, err
	}
	s, err = r.Select(which...)
	return r, s, err
}

// selectInRuns selects elements of one run, and returns a nil array. It merges the array's runs instead if the
// request asks for that, or names an element that the run has reused. The caller must be able to read each run.
// A request for all elements fails if an earlier run is gone.
func (c *call) selectInRuns(ctx context.Context, of api.RefQuery, f api.ElementFilter, merge bool) (*ops.RepairedArray, ops.Selection, error) {
	r, s, err := c.selectStatesInRuns(ctx, of, f, merge)
	if err == nil && r != nil {
		err = c.checkReader(ctx, r.Runs...)
	}
	if err == nil && r != nil && r.Gone != "" && len(f.Select) == 0 {
		err = fmt.Errorf("%w: %s retries only some elements of %s; select the elements to read", ops.ErrElementsGone, r.Array, r.Gone)
	}
	return r, s, err
}

// selectStatesInRuns is like selectInRuns, for a route that reveals only states and therefore ignores owners.
func (c *call) selectStatesInRuns(ctx context.Context, of api.RefQuery, f api.ElementFilter, merge bool) (*ops.RepairedArray, ops.Selection, error) {
	if merge && f.Positions != nil {
		return nil, ops.Selection{}, invalidf(`"positions" refers to one run; with retries=true, use "select"`)
	}
	if !merge {
		s, isReused, err := c.selectInRun(ctx, of, f)
		if err == nil && !isReused && f.Positions == nil { // mw's own clients send positions, and merge runs themselves
			c.warnAboutOtherRuns(ctx, s)
		}
		if err != nil || !isReused {
			return nil, s, err
		}
	}
	r, s, err := c.selectRepaired(ctx, of.ID, f.Select)
	if err == nil && len(s.Ranges) == 0 {
		err = ops.ErrNoElements
	}
	return &r, s, err
}

// selectInRun selects elements of one run, and reports whether the request names an element that the run has reused.
func (c *call) selectInRun(ctx context.Context, of api.RefQuery, f api.ElementFilter) (s ops.Selection, isReused bool, err error) {
	if s, err = c.selectElements(ctx, of, f); err == nil && len(f.Select) > 0 {
		isReused, err = ops.SelectsReused(ctx, c.queue, s)
	}
	return s, isReused, err
}

func (c *call) warnAboutOtherRuns(ctx context.Context, s ops.Selection) {
	if r, err := ops.ReadRepairedArray(ctx, c.queue, s.ID); err == nil && len(r.Runs) > 1 {
		c.warn("this is one run of a resumed or retried array; under /elements, retries=true merges all runs")
	}
}
