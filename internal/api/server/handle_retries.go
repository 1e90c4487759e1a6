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
	handleStream(s, api.ReadMergedResults, streamElements(func(c *call, ctx context.Context, s ops.Selection, send func(ops.ElementResult) error) (api.None, error) {
		return acknowledge(c.queue.MergedResults(ctx, s, send))
	}))
}
