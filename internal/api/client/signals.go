package client

import (
	"context"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

// Signal implements [ops.Controller].
func (c *Client) Signal(ctx context.Context, id task.ID, r ops.SignalRequest) (reached int, err error) {
	out, err := call(ctx, c, api.SignalTask, api.SignalQuery{TaskPath: api.TaskPath{ID: id}, Body: r})
	return out.Count, err
}
