package records

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"
)

// The webhook_ files hold the records and rules of webhooks: allowed hosts, payloads, signatures and
// retries. They follow the Standard Webhooks specification.
//
// Webhooks use a transactional outbox. The transaction that writes a task's final state also creates a
// [Delivery] in the directory of the state [DeliveryPending]. The active master posts it, and then moves it to
// the directory of [DeliveryDone] or [DeliveryFailed]. Package webhooks performs this I/O.

// WebhookCapability is the capability of masters and workers to create deliveries, and of masters to send them.
const WebhookCapability = "webhook"

// The znodes of webhooks. An administrator creates them together with the first allowed host.
const (
	WebhooksPath     = "/webhooks"
	WebhookHostsPath = WebhooksPath + "/hosts"
)

// WebhookHostPath returns the znode that holds the [WebhookSecrets] of an allowed host.
func WebhookHostPath(host string) string { return WebhookHostsPath + "/" + host }

// A DeliveryState is the state of a delivery.
type DeliveryState string

// The states of a delivery.
const (
	DeliveryPending DeliveryState = "pending"
	DeliveryDone    DeliveryState = "delivered"
	DeliveryFailed  DeliveryState = "failed"
)

// DeliveryStates returns all states, in the order in which a reader must list them to miss no delivery that the
// master moves.
func DeliveryStates() []DeliveryState {
	return []DeliveryState{DeliveryPending, DeliveryDone, DeliveryFailed}
}

// Dir returns the parent znode of the deliveries in this state.
func (s DeliveryState) Dir() string { return WebhooksPath + "/" + string(s) }

// Prefix returns the path of a task's delivery in this state, without the sequence number.
func (s DeliveryState) Prefix(task string) string { return s.Dir() + "/" + task + "_" }

// TaskOfDelivery returns the task ID in the name of a delivery's znode.
func TaskOfDelivery(name string) string {
	task, _, _ := strings.Cut(name, "_")
	return task
}

// CompareDeliveryNames orders the znodes of one directory, oldest first. Sequence numbers may wrap.
func CompareDeliveryNames(a, b string) int {
	number := func(name string) int32 {
		n, _ := strconv.ParseInt(name[strings.LastIndexByte(name, '_')+1:], 10, 32) // 0 for a hand-made name
		return int32(n)
	}
	return int(number(a) - number(b))
}

// A WebhookEvent describes a finished task. It is the "data" field of the payload.
type WebhookEvent struct {
	ID       string            `json:"id"`                 // the task's ID
	Name     string            `json:"name,omitempty"`     // the task's name
	State    string            `json:"state"`              // the task's final state
	Exit     *int              `json:"exit,omitempty"`     // the task's exit code, if it has one
	Owner    string            `json:"owner,omitempty"`    // the task's owner
	Queue    string            `json:"queue"`              // the task's queue when it finished
	Labels   map[string]string `json:"labels,omitempty"`   // the task's labels
	Workflow string            `json:"workflow,omitempty"` // the workflow of which the task is a step
	RetryOf  string            `json:"retry_of,omitempty"` // the task that this task repeats
}

// A Delivery is one message with the record of the attempts to send it.
//
//mw:record Webhook delivery: The data of /webhooks/<state>/T_<n>. Its creator sets only `url` and `event`.
type Delivery struct {
	URL   string       `json:"url"`   // the spec's webhook
	Event WebhookEvent `json:"event"` // the "data" field of the message

	// ID identifies the message. The first reader derives it from the znode's czxid, and later writes preserve it.
	ID string `json:"id,omitempty"`

	// Ended is the message's time. The first reader derives it from the znode's ctime, and later writes preserve it.
	Ended time.Time `json:"ended,omitzero"`

	Attempts int       `json:"attempts,omitempty"` // the number of recorded attempts
	Last     time.Time `json:"last,omitzero"`      // when the last attempt ended
	Error    string    `json:"error,omitempty"`    // why the last attempt failed
	Next     time.Time `json:"next,omitzero"`      // when the next attempt is due
}

// ParseDelivery parses the data of a delivery's znode, given the znode's creation zxid and time.
// Malformed fields are left zero.
func ParseDelivery(data []byte, czxid int64, created time.Time) (d Delivery) {
	_ = json.Unmarshal(data, &d)
	if d.ID == "" {
		// One transaction can finish several tasks, and one receiver can serve several clusters.
		number := strings.Trim(d.Event.ID, "task-")
		d.ID = "msg_" + number + "_" + strconv.FormatInt(czxid, 36) + "_" + strconv.FormatInt(created.UnixMilli(), 36)
		d.Ended = created.UTC()
	}
	return d
}

// Encode is the inverse of [ParseDelivery].
func (d Delivery) Encode() []byte {
	data, _ := json.Marshal(d) // plain data always has an encoding
	return data
}

// Payload returns the body of the request.
func (d Delivery) Payload() []byte {
	data, _ := json.Marshal(struct { // plain data always has an encoding
		Type      string       `json:"type"`
		Timestamp time.Time    `json:"timestamp"`
		Data      WebhookEvent `json:"data"`
	}{"task." + d.Event.State, d.Ended, d.Event})
	return data
}

// retryDelays holds the delay after each failed attempt. The delays add up to about three days.
var retryDelays = [...]time.Duration{
	5 * time.Second, time.Minute, 5 * time.Minute, 30 * time.Minute, 2 * time.Hour, 5 * time.Hour,
	10 * time.Hour, 14 * time.Hour, 20 * time.Hour, 24 * time.Hour,
}

// A DeliveryOutcome is the outcome of one attempt to send a delivery.
type DeliveryOutcome struct {
	Error      string        // empty if the receiver accepted the message
	Permanent  bool          // a retry cannot succeed
	RetryAfter time.Duration // the minimum delay that the receiver requested
}

// Record adds an attempt to the delivery, and returns the delivery's new state. The jitter is a random
// number from 0 to 1.
func (d *Delivery) Record(o DeliveryOutcome, now time.Time, jitter float64) DeliveryState {
	d.Attempts = max(0, d.Attempts) + 1
	d.Last, d.Error, d.Next = now.UTC(), o.Error, time.Time{}
	switch {
	case o.Error == "":
		return DeliveryDone
	case o.Permanent || d.Attempts > len(retryDelays):
		return DeliveryFailed
	}
	delay := time.Duration(float64(retryDelays[d.Attempts-1]) * (1 - jitter/4))
	d.Next = d.Last.Add(max(delay, min(o.RetryAfter, retryDelays[len(retryDelays)-1])))
	return DeliveryPending
}
