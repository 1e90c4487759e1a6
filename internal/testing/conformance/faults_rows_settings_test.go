package conformance

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/records/restorepause"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/store/webhooks"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func init() {
	addRows(slices.Concat(scheduleSettingRows(), limitRows(), secretRows(), webhookRows(), nodeRows())...)
}

// errorOf drops the result of a call.
func errorOf[T any](_ T, err error) error { return err }

// childrenOf returns the sorted children of a znode that may be missing.
func (c *caller) childrenOf(ctx context.Context, path string) []string {
	names, _, err := must(c.direct.Session(ctx)).Children(ctx, path)
	if !errors.Is(err, coordinator.ErrNoNode) {
		check(err)
	}
	return slices.Sorted(slices.Values(names))
}

// dataOf returns the data of a znode, or nil if it is missing.
func (c *caller) dataOf(ctx context.Context, path string) []byte {
	data, _, err := must(c.direct.Session(ctx)).Get(ctx, path)
	if !errors.Is(err, coordinator.ErrNoNode) {
		check(err)
	}
	return data
}

func observeZnode(path string) func(context.Context, *caller) string {
	return func(ctx context.Context, c *caller) string { return string(c.dataOf(ctx, path)) }
}

func addYearlySchedule(ctx context.Context, c *caller) error {
	s := task.Schedule{Cron: "0 0 1 6 *", Zone: "UTC", Spec: task.Inline(functionSpec("succeed").Encode())}
	return errorOf(c.queue.PutSchedule(ctx, "yearly", s))
}

func observeScheduleSettings(ctx context.Context, c *caller) (state string) {
	for _, name := range c.childrenOf(ctx, task.SchedulesPath) {
		s := must(task.ParseSchedule(c.dataOf(ctx, task.SchedulePath(name))))
		state += fmt.Sprintf("%s at %s, paused %t; ", name, s.Cron, s.Paused)
	}
	return state
}

func scheduleSettingRows() []row {
	add, observe := addYearlySchedule, observeScheduleSettings
	pause := func(ctx context.Context, c *caller) error { return c.queue.PauseSchedule(ctx, "yearly", 0) }
	return []row{
		{name: "cron-add", covers: []string{"Queue.PutSchedule"}, do: add, observe: observe},
		{name: "cron-pause", covers: []string{"Queue.PauseSchedule"}, prepare: add, do: pause, observe: observe},
		{
			name: "cron-resume", covers: []string{"Queue.ResumeSchedule"}, prepare: inOrder(add, pause), observe: observe,
			do: func(ctx context.Context, c *caller) error { return c.queue.ResumeSchedule(ctx, "yearly") },
		},
		{
			name: "cron-retime", covers: []string{"Queue.Reschedule"}, prepare: add, observe: observe,
			do: func(ctx context.Context, c *caller) error {
				return c.queue.Reschedule(ctx, "yearly", ops.Timing{Cron: "0 0 1 7 *", Zone: "UTC"})
			},
		},
		{
			name: "cron-rm", covers: []string{"Queue.DeleteSchedule"}, prepare: add, observe: observe,
			do:          func(ctx context.Context, c *caller) error { return c.queue.DeleteSchedule(ctx, "yearly") },
			alreadyDone: []error{submit.ErrNoSchedule},
		},
	}
}

// pauseAsRestore creates the record of a restore that pauses only the unused queues.
func pauseAsRestore(ctx context.Context, c *caller) error {
	s, err := coordinator.Connect(ctx, c.coordinator)
	if err != nil {
		return err
	}
	defer s.Close()
	pause := restorepause.Record{Resumed: []string{task.DefaultQueue}}
	return errorOf(s.Create(ctx, restorepause.Path, pause.Encode(), coordinator.Persistent))
}

func limitRows() []row {
	setLimit := func(ctx context.Context, c *caller) error { return c.queue.SetLimit(ctx, "db", task.Limit{Most: 3}) }
	setPaused := func(isPaused bool) action {
		return func(ctx context.Context, c *caller) error {
			return errorOf(c.queue.UpdateQueue(ctx, idleQueue, ops.QueueUpdate{Paused: &isPaused}))
		}
	}
	setOwner := func(maxRunning *int) action {
		return func(ctx context.Context, c *caller) error {
			return c.queue.SetOwnerLimits(ctx, "bob", limits.Owner{MaxRunning: maxRunning})
		}
	}
	limit, queue, bob := observeZnode(task.LimitPath("db")), observeZnode(task.QueuePath(idleQueue)), observeZnode(limits.OwnersPath+"/bob")
	return []row{
		{name: "queue-pause", covers: []string{"Queue.UpdateQueue"}, do: setPaused(true), observe: queue},
		{name: "queue-resume", prepare: setPaused(true), do: setPaused(false), observe: queue},
		{
			name: "queue-resume-restored", covers: []string{"Queue.ResumeRestored"}, prepare: pauseAsRestore, observe: observeZnode(restorepause.Path),
			do: func(ctx context.Context, c *caller) error { return c.queue.ResumeRestored(ctx) },
		},
		{name: "owner-set", covers: []string{"Queue.SetOwnerLimits"}, do: setOwner(new(3)), observe: bob},
		{name: "owner-reset", prepare: setOwner(new(3)), do: setOwner(nil), observe: bob},
		{name: "limit-set", covers: []string{"Queue.SetLimit"}, do: setLimit, observe: limit},
		{
			name: "limit-rm", covers: []string{"Queue.RemoveLimit"}, prepare: setLimit, observe: limit,
			do:          func(ctx context.Context, c *caller) error { return c.queue.RemoveLimit(ctx, "db") },
			alreadyDone: []error{submit.ErrNoLimit},
		},
	}
}

func secretRows() []row {
	set := func(ctx context.Context, c *caller) error { return c.queue.SetSecret(ctx, "PASSWORD", "value", true) }
	observe := observeZnode(secret.Path("", "PASSWORD"))
	return []row{
		{name: "secret-set", covers: []string{"Queue.SetSecret"}, do: set, observe: observe},
		{
			name: "secret-rm", covers: []string{"Queue.RemoveSecret"}, prepare: set, observe: observe,
			do:          func(ctx context.Context, c *caller) error { return c.queue.RemoveSecret(ctx, "PASSWORD", true) },
			alreadyDone: []error{submit.ErrNoSecret},
		},
		{
			name: "secret-environment-key", covers: []string{"Queue.EnvironmentKey"}, exceptions: precedesSubmit("^direct/zk-outage@"),
			do: func(ctx context.Context, c *caller) error {
				key, err := c.queue.EnvironmentKey(ctx)
				if err == nil && !slices.Equal(key, c.dataOf(c.t.Context(), secret.EnvironmentKeyPath)) {
					return errWrongAnswer
				}
				return err
			},
			observe: func(ctx context.Context, c *caller) string {
				return fmt.Sprintf("%d bytes", len(c.dataOf(ctx, secret.EnvironmentKeyPath)))
			},
		},
	}
}

const webhookHost = "receiver.invalid"

func webhookRows() []row {
	allow := func(rotate bool) action {
		return func(ctx context.Context, c *caller) error {
			answer, err := c.queue.AllowWebhookHost(ctx, webhookHost, rotate)
			if err != nil {
				return err
			}
			var stored records.WebhookSecrets
			check(json.Unmarshal(c.dataOf(c.t.Context(), records.WebhookHostPath(webhookHost)), &stored))
			if answer != stored.Secret {
				return errWrongAnswer
			}
			return nil
		}
	}
	deny := func(ctx context.Context, c *caller) error { return c.queue.DenyWebhookHost(ctx, webhookHost) }
	observe := func(ctx context.Context, c *caller) string {
		stat, exists, err := must(c.direct.Session(ctx)).Exists(ctx, records.WebhookHostPath(webhookHost))
		check(err)
		return fmt.Sprintf("allowed %t, %d rotations", exists, stat.Version)
	}
	return []row{
		{name: "webhook-allow", covers: []string{"Queue.AllowWebhookHost"}, do: allow(false), observe: observe},
		{name: "webhook-rotate", prepare: allow(false), do: allow(true), observe: observe, checkFirst: true},
		{
			name: "webhook-deny", covers: []string{"Queue.DenyWebhookHost"}, prepare: allow(false), do: deny, observe: observe,
			alreadyDone: []error{records.ErrHostNotAllowed},
		},
		{
			// The host is denied, so the master fails the delivery again without sending it.
			name: "webhook-retry", covers: []string{"Queue.RetryWebhook"}, prepare: inOrder(allow(false), deny, addFailedDelivery),
			do: func(ctx context.Context, c *caller) error { return c.queue.RetryWebhook(ctx, c.id) },
			observe: func(ctx context.Context, c *caller) (state string) {
				for _, d := range must(c.direct.WebhookDeliveries(ctx, webhooks.Query{})) {
					state += fmt.Sprintf("%s after %d attempts; ", d.State, d.Attempts)
				}
				return state
			},
		},
	}
}

func addFailedDelivery(ctx context.Context, c *caller) error {
	c.id = must(c.queue.Submit(ctx, functionSpec("succeed"))).ID
	d := records.Delivery{URL: "https://" + webhookHost, Event: records.WebhookEvent{ID: string(c.id)}, Attempts: 9}
	return errorOf(must(c.direct.Session(ctx)).Create(ctx, records.DeliveryFailed.Prefix(string(c.id)), d.Encode(), coordinator.Sequential))
}

func nodeRows() []row {
	drain := func(name string, d task.Drain) action {
		return func(ctx context.Context, c *caller) error { return errorOf(c.queue.Drain(ctx, name, d)) }
	}
	repair := drain("functions", task.Drain{Draining: true, Reason: "repair"})
	addDownNode := func(ctx context.Context, c *caller) error {
		return inventory.UpdateNode(ctx, must(c.direct.Session(ctx)), "down", func(n *inventory.Node) { n.Reason = "broken" })
	}
	awaitWorker := func(_ context.Context, c *caller) error {
		c.settledState("")
		return nil
	}
	return []row{
		{name: "workers-drain", covers: []string{"Queue.Drain"}, do: repair, observe: observeNodes},
		{name: "workers-undrain", prepare: inOrder(awaitWorker, repair), do: drain("functions", task.Drain{}), observe: observeNodes},
		{
			name: "workers-rm", covers: []string{"Queue.RemoveNode"}, prepare: addDownNode, observe: observeNodes,
			do:          func(ctx context.Context, c *caller) error { return c.queue.RemoveNode(ctx, "down") },
			alreadyDone: []error{submit.ErrNoWorker},
		},
		{
			name: "workers-dead", covers: []string{"Queue.DeclareDead"}, observe: observeNodes,
			do: func(ctx context.Context, c *caller) error {
				return errorOf(c.queue.DeclareDead(ctx, "functions", ops.Death{Connected: true}))
			},
		},
	}
}

func observeNodes(ctx context.Context, c *caller) string {
	var parts []string
	for _, n := range must(inventory.ListNodes(ctx, must(c.direct.Session(ctx)))) {
		parts = append(parts, fmt.Sprintf("node %s (%s)", n.Name, n.Reason))
	}
	for _, instance := range c.childrenOf(ctx, task.AssignPath) {
		data := c.dataOf(ctx, task.AssignmentsPath(instance))
		parts = append(parts, fmt.Sprintf("draining %t, dead %t", task.ParseDrain(data).Draining, inventory.IsDeclaredDead(instance, data)))
	}
	return strings.Join(parts, "; ")
}
