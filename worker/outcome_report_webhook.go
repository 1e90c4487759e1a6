package worker

import (
	"context"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// appendDelivery appends the operation that creates the task's webhook delivery, if it has a webhook.
func (r *report) appendDelivery(ops []coordinator.Op) []coordinator.Op {
	if !r.hasWebhook() {
		return ops
	}
	if prefix, data := r.spec.Delivery(r.task, r.status, r.record); data != nil {
		ops = append(ops, coordinator.CreateOp(prefix, data, coordinator.Sequential))
	}
	return ops
}

func (r *report) hasWebhook() bool { return r.spec != nil && r.spec.Webhook != "" }

// dropDelivery removes the webhook from a report whose delivery was rejected. That happens if no host has
// ever been allowed, so the delivery could not have been sent.
func (w reportWriter) dropDelivery(r *report, err error) {
	w.log.Error().Str("task", string(r.task)).Err(err).Msg("webhook delivery was rejected; finishing the task without it")
	spec := *r.spec
	spec.Webhook, r.spec = "", &spec
}

// readMissingSpecs reads the specs of tasks that were cancelled before this worker had read them, because
// their reports must create their webhook deliveries.
func (w reportWriter) readMissingSpecs(ctx context.Context, reports []*report) error {
	for _, r := range reports {
		if r.spec != nil || r.status == "" {
			continue
		}
		data, _, err := w.s.Get(ctx, task.Path(r.task))
		if err != nil && !isPermanent(err) {
			return err
		}
		spec, _ := task.ParseSpec(data) // An invalid spec has no webhook.
		r.spec = &spec
	}
	return nil
}
