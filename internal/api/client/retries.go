package client

import (
	"context"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Outcome implements [ops.Inspector].
func (c *Client) Outcome(ctx context.Context, id task.ID) (retries.Outcome, error) {
	return call(ctx, c, api.GetRetries, api.TaskPath{ID: id})
}

// Distinct implements [ops.Inspector].
func (c *Client) Distinct(ctx context.Context, q submit.Query) ([]task.ID, error) {
	return c.collectIDs(ctx, api.DistinctTasks, q)
}

// WaitWithRetries implements [ops.Waiter]. It calls [Client.Wait] first, whose requests are shared
// and which answers the common case.
func (c *Client) WaitWithRetries(ctx context.Context, ref ops.Ref) (submit.Result, error) {
	if r, err := c.Wait(ctx, ref); err != nil || r.Status == task.StatusDone && len(r.Last.Elements) == 0 {
		return r, err
	}
	end, err := stream(ctx, c, api.WaitWithRetries, fixed(api.NewRefQuery(ref)), func(api.None) error { return nil })
	return end.Result(), err
}

// MergedResults implements [ops.Arrays].
func (c *Client) MergedResults(ctx context.Context, s ops.Selection, read func(ops.ElementResult) error) error {
	return streamFixedItems(ctx, c, api.ReadMergedResults, elementQuery(s), read)
}
