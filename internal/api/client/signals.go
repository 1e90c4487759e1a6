package client

import (
	"context"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// Signal implements [ops.Controller].
func (c *Client) Signal(ctx context.Context, id task.ID, r ops.SignalRequest) (reached int, err error) {
	out, err := call(ctx, c, api.SignalTask, api.SignalQuery{TaskPath: api.TaskPath{ID: id}, Body: r})
	return out.Count, err
}

// Join implements [ops.Controller].
func (c *Client) Join(ctx context.Context, id task.ID, r ops.JoinRequest) (records.StepAgent, error) {
	return call(ctx, c, api.JoinTask, api.JoinQuery{TaskPath: api.TaskPath{ID: id}, Body: r})
}
