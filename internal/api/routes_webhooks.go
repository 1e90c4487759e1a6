package api

import (
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/webhooks"
)

// These routes manage webhooks.
var (
	ListWebhookHosts = Call[None, WebhookHosts]{
		Name: "listWebhookHosts", Method: "GET", Path: "/v1/webhooks/hosts", Role: auth.Viewer,
		Summary: "List the hosts that may receive webhooks",
	}
	AllowWebhookHost = Call[Name, WebhookSecret]{
		Name: "allowWebhookHost", Method: "PUT", Path: "/v1/webhooks/hosts/{name}", Role: auth.Admin,
		Summary: "Allow webhooks to a host, and get its signing secret",
	}
	RotateWebhookSecret = Call[Name, WebhookSecret]{
		Name: "rotateWebhookSecret", Method: "POST", Path: "/v1/webhooks/hosts/{name}/rotate", Role: auth.Admin, Once: true,
		Summary: "Replace a host's signing secret; messages carry both signatures for a day",
	}
	DenyWebhookHost = Call[Name, None]{
		Name: "denyWebhookHost", Method: "DELETE", Path: "/v1/webhooks/hosts/{name}", Role: auth.Admin, Once: true, Removed: "host_not_allowed",
		Summary: "Stop webhooks to a host, and delete its signing secret",
	}
	ListWebhookDeliveries = Call[DeliveryQuery, WebhookDeliveries]{
		Name: "listWebhookDeliveries", Method: "GET", Path: "/v1/webhooks/deliveries", Role: auth.Viewer,
		Summary: "List recent webhook deliveries, newest task first",
	}
	RetryWebhook = Call[TaskPath, None]{
		Name: "retryWebhook", Method: "POST", Path: "/v1/tasks/{id}/webhook/retry", Role: auth.User, Own: true, Once: true, Receipt: true,
		Summary: "Send a task's pending or failed webhook again immediately",
	}
)

// WebhookHosts lists the allowed hosts.
type WebhookHosts struct {
	Hosts []string `json:"hosts"` // The hosts that may receive webhooks.
}

// A WebhookSecret is the key with which a receiver verifies signatures.
type WebhookSecret struct {
	Secret string `json:"secret"` // The key with which the receiver verifies signatures.
}

// A DeliveryQuery filters webhook deliveries.
type DeliveryQuery struct {
	Task  string `query:"task" doc:"A task's ID."`
	State string `query:"state" doc:"One of pending, delivered and failed."`
	Limit int    `query:"limit" doc:"The maximum number of deliveries per state. Default: 50."`
}

// WebhookDeliveries lists webhook deliveries.
type WebhookDeliveries struct {
	Deliveries []webhooks.Status `json:"deliveries"` // Recent deliveries, newest task first.
}
