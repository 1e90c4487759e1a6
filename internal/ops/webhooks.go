package ops

import (
	"context"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/webhooks"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Webhooks manages the hosts that may receive webhooks, and the deliveries.
type Webhooks interface {
	WebhookHosts(ctx context.Context) ([]string, error)
	AllowWebhookHost(ctx context.Context, host string, rotate bool) (secret string, err error)
	DenyWebhookHost(ctx context.Context, host string) error
	WebhookDeliveries(ctx context.Context, q webhooks.Query) ([]webhooks.Status, error)
	RetryWebhook(ctx context.Context, id task.ID) error
}

// maxDeliveries is the maximum [webhooks.Query].Limit.
const maxDeliveries = 10_000

// WebhookHosts returns the allowed hosts, sorted by name.
func (d Direct) WebhookHosts(ctx context.Context) ([]string, error) {
	return d.client.WebhookStore().Hosts(ctx)
}

// AllowWebhookHost adds a host to the allow list, and returns its signing secret. An existing host keeps
// its secret, unless rotate is true.
func (d Direct) AllowWebhookHost(ctx context.Context, host string, rotate bool) (secret string, err error) {
	if host, err = records.ParseWebhookHost(host); err != nil {
		return "", InvalidError(err.Error())
	}
	detail := ""
	if rotate {
		detail = "rotate"
	}
	secret, err = d.client.WebhookStore().Allow(ctx, host, rotate)
	return secret, d.audit(ctx, err, "webhook allow", host, detail)
}

// DenyWebhookHost removes a host from the allow list. Its pending deliveries fail at their next attempt.
func (d Direct) DenyWebhookHost(ctx context.Context, host string) (err error) {
	if host, err = records.ParseWebhookHost(host); err != nil {
		return InvalidError(err.Error())
	}
	return d.audit(ctx, d.client.WebhookStore().Deny(ctx, host), "webhook deny", host, "")
}

// WebhookDeliveries returns the deliveries that match q, newest task first.
func (d Direct) WebhookDeliveries(ctx context.Context, q webhooks.Query) ([]webhooks.Status, error) {
	switch {
	case q.State != "" && !slices.Contains(records.DeliveryStates(), q.State):
		return nil, InvalidError(fmt.Sprintf("unknown state %.40q: want pending, delivered or failed", q.State))
	case q.Limit < 0 || q.Limit > maxDeliveries:
		return nil, InvalidError(fmt.Sprintf("the limit is %d, must be from 1 to %d", q.Limit, maxDeliveries))
	}
	return d.client.WebhookStore().Deliveries(ctx, q)
}

// RetryWebhook sends a task's pending or failed delivery again immediately. The error wraps
// [webhooks.ErrNoDelivery] if there is none.
func (d Direct) RetryWebhook(ctx context.Context, id task.ID) error {
	return d.auditTasks(ctx, d.client.WebhookStore().Retry(ctx, string(id)), "webhook retry", "", id)
}

// deliveryOf returns the webhook delivery of a finished task, or nil if there is no record of it.
func (d Direct) deliveryOf(ctx context.Context, t submit.Task) (*webhooks.Status, error) {
	if t.Ended.IsZero() || t.Spec.Webhook == "" && !t.SpecGone {
		return nil, nil
	}
	found, err := d.client.WebhookStore().Deliveries(ctx, webhooks.Query{Task: string(t.ID)})
	if len(found) == 0 || found[0].Ended.Before(t.Submitted) { // The ID belonged to another task.
		return nil, err
	}
	return &found[0], err
}

// webhookWarnings reports the recent deliveries that have failed or are being retried. The caller's other
// reads report an unavailable server.
func (d Direct) webhookWarnings(ctx context.Context) (warnings []string) {
	found, _ := d.client.WebhookStore().RecentFailures(ctx)
	for _, s := range found {
		warnings = append(warnings, fmt.Sprintf(`the webhook of task %s was not delivered: %s; see "mw webhook deliveries --state %s"`,
			task.ID(s.Task).Short(), s.Error, s.State))
	}
	return warnings
}
