package server

import (
	"context"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
)

func (s *Server) routeEdit() {
	handle(s, api.EditTask, func(c *call, ctx context.Context, in api.TaskEdit) (api.None, error) {
		if err := c.permitsEdit(in.Body); err != nil {
			return acknowledge(err)
		}
		return acknowledge(ops.EditOne(ctx, c.queue, in.ID, in.Body))
	})
	handleStream(s, api.EditTasks, func(c *call, ctx context.Context, in api.Body[api.EditRequest], send func(api.TaskReport) error) (api.None, error) {
		if err := c.permitsEdit(in.Body.Edit); err != nil {
			return acknowledge(err)
		}
		targets, err := c.ownTargets(ctx, api.Targets{IDs: in.Body.IDs, Matched: in.Body.Matched}, send)
		if err != nil {
			return acknowledge(err)
		}
		ctx, cancel := withWait(ctx, in.Body.Wait)
		defer cancel()
		return acknowledge(c.queue.Edit(ctx, targets, in.Body.Edit, c.reporter(send)))
	})
}
