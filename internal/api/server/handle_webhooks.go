package server

import (
	"context"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/webhooks"
	"github.com/mwqueue/mw/task"
)

func (s *Server) routeWebhooks() {
	handle(s, api.ListWebhookHosts, func(c *call, ctx context.Context, _ api.None) (api.WebhookHosts, error) {
		hosts, err := c.queue.WebhookHosts(ctx)
		return api.WebhookHosts{Hosts: hosts}, err
	})
	handle(s, api.AllowWebhookHost, func(c *call, ctx context.Context, in api.Name) (api.WebhookSecret, error) {
		secret, err := c.queue.AllowWebhookHost(ctx, in.Name, false)
		return api.WebhookSecret{Secret: secret}, err
	})
	handle(s, api.RotateWebhookSecret, func(c *call, ctx context.Context, in api.Name) (api.WebhookSecret, error) {
		secret, err := c.queue.AllowWebhookHost(ctx, in.Name, true)
		return api.WebhookSecret{Secret: secret}, err
	})
	handle(s, api.DenyWebhookHost, byName(s.queue.DenyWebhookHost))
	handle(s, api.ListWebhookDeliveries, (*call).listWebhookDeliveries)
	handle(s, api.RetryWebhook, func(c *call, ctx context.Context, in api.TaskPath) (api.None, error) {
		return acknowledge(c.queue.RetryWebhook(ctx, in.ID))
	})
}

func (c *call) listWebhookDeliveries(ctx context.Context, in api.DeliveryQuery) (out api.WebhookDeliveries, err error) {
	q := webhooks.Query{State: records.DeliveryState(in.State), Limit: in.Limit}
	if in.Task != "" {
		id, err := task.ParseID(in.Task)
		if err != nil {
			return out, invalid(err)
		}
		q.Task = string(id)
	}
	out.Deliveries, err = c.queue.WebhookDeliveries(ctx, q)
	return out, err
}
