package client

import (
	"context"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

// Edit implements [ops.Controller]. The master applies the deadline of ctx, as in [Client.Control].
func (c *Client) Edit(ctx context.Context, targets ops.Targets, e task.Edit, report func(task.ID, error)) error {
	return streamReports(ctx, c, api.EditTasks, report, func(wait api.Duration) api.EditRequest {
		return api.EditRequest{Edit: e, IDs: targets.IDs, Matched: targets.Matched, Wait: wait}
	})
}
