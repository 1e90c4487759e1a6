package taskcmd

import (
	"fmt"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
)

// webhookText describes a task's webhook and its delivery. It omits the URL, which may contain a token.
func webhookText(t ops.Details, now time.Time) string {
	host, _ := records.WebhookHostOf(t.Spec.Webhook) // The host is empty if the task has no webhook.
	switch d := t.Delivery; {
	case d == nil && (host == "" || t.Ended.IsZero()):
		return host
	case d == nil:
		return host + ": there is no record of the delivery"
	case d.Error == "":
		return fmt.Sprintf("%s: %s", d.Host, d.State)
	case d.State == records.DeliveryPending:
		return fmt.Sprintf("%s: attempt %d failed: %s; next attempt in %s", d.Host, d.Attempts, d.Error, console.FormatUntil(d.Next, now))
	default:
		return fmt.Sprintf("%s: failed in attempt %d: %s; see \"mw webhook retry %s\"", d.Host, d.Attempts, d.Error, t.ID.Short())
	}
}
