package task

import (
	"errors"
	"fmt"

	"github.com/mwqueue/mw/internal/records"
)

// Delivery returns the path prefix and the data of the webhook delivery for a task that reaches the given
// final state. The data is nil if the task has no webhook. The caller must create the sequential znode in
// the transaction that records the state.
func (s Spec) Delivery(id ID, status Status, last Attempt) (prefix string, data []byte) {
	if s.Webhook == "" || s.validateWebhook() != nil {
		return "", nil
	}
	e := records.WebhookEvent{
		ID: string(id), Name: firstBytes(s.Name, maxFinishedText), State: string(status), Owner: firstBytes(s.Owner, maxOwner),
		Queue: firstBytes(s.QueueName(), maxFinishedText), Labels: s.validLabels(),
		Workflow: firstBytes(string(s.StepOf), maxFinishedText), RetryOf: firstBytes(string(s.RetryOf), maxFinishedText),
	}
	if last.Outcome == OutcomeDone || last.Exit != 0 && last.Outcome != OutcomeInterrupted {
		e.Exit = new(last.Exit)
	}
	return records.DeliveryPending.Prefix(string(id)), records.Delivery{URL: s.Webhook, Event: e}.Encode()
}

func (s *Spec) validateWebhook() error {
	if s.Webhook == "" {
		return nil
	}
	if s.Control != "" {
		return errors.New("task: spec: a control request cannot have a webhook")
	}
	if _, err := records.WebhookHostOf(s.Webhook); err != nil {
		return fmt.Errorf("task: spec: webhook: %w", err)
	}
	return nil
}

// usesWebhook reports whether the task or one of its hooks has a webhook.
func (s *Spec) usesWebhook() bool {
	return s != nil && (s.Webhook != "" || s.OnSuccess.usesWebhook() || s.OnFailure.usesWebhook())
}
