package server

import (
	"context"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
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
	handleStream(s, api.DistinctTasks, streamIDs(s.queue.Distinct))
	handleStream(s, api.ReadMergedResults, func(c *call, ctx context.Context, in api.ElementQuery, send func(ops.ElementResult) error) (api.None, error) {
		s, err := c.selectElements(ctx, in.RefQuery, in.Body)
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
