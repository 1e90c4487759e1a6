package local_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/webhooks"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// deliverWebhooks checks that each finished task gets exactly one delivery. The scenario has no network,
// so the host's secret is empty, which makes every attempt fail before its request.
func deliverWebhooks(ctx context.Context, d *scenario, c *submit.Client) error {
	const host = "localhost:1"
	store := c.WebhookStore()
	if _, err := store.Allow(ctx, host, false); err != nil {
		return err
	}
	if _, err := d.shell.Set(ctx, records.WebhookHostPath(host), nil, coordinator.AnyVersion); err != nil {
		return err
	}
	done, err := c.Submit(ctx, task.Spec{Key: "webhook", Handler: "succeed", Webhook: "http://" + host})
	if err != nil {
		return err
	}
	skipped, err := c.Submit(ctx, task.Spec{Key: "skipped webhook", Handler: "succeed", Webhook: "http://" + host, After: []task.After{{Task: done.ID(), If: task.IfFailed}}})
	if err != nil {
		return err
	}
	await := func(want func(webhooks.Status) bool) error {
		for async.Sleep(ctx, time.Second) == nil {
			found, err := store.Deliveries(ctx, webhooks.Query{})
			if err != nil || len(found) > 2 {
				return fmt.Errorf("deliveries: %v, %w", found, err)
			}
			if len(found) == 2 && found[0].Task == string(skipped.ID()) && want(found[0]) && want(found[1]) {
				return nil
			}
		}
		return ctx.Err()
	}
	if err := await(func(s webhooks.Status) bool { return s.Attempts > 0 }); err != nil {
		return err
	}
	if err := store.Deny(ctx, host); err != nil && !errors.Is(err, records.ErrHostNotAllowed) {
		return err
	}
	return await(func(s webhooks.Status) bool { return s.State == records.DeliveryFailed })
}
