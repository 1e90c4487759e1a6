// Package webhook holds the records and rules of webhooks: allowed hosts, payloads, signatures and
// retries. It follows the Standard Webhooks specification, and is pure.
//
// Webhooks use a transactional outbox. The transaction that writes a task's final state also creates a
// [Delivery] in the directory of the state [Pending]. The active master posts it, and then moves it to
// the directory of [Delivered] or [Failed]. Package outbox performs this I/O.
package webhook

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"
)

// Capability is the capability of masters and workers to create deliveries, and of masters to send them.
const Capability = "webhook"

// The znodes of webhooks. An administrator creates them together with the first allowed host.
const (
	Path      = "/webhooks"
	HostsPath = Path + "/hosts"
)

// HostPath returns the znode that holds the [Secrets] of an allowed host.
func HostPath(host string) string { return HostsPath + "/" + host }

// A State is the state of a delivery.
type State string

// The states of a delivery.
const (
	Pending   State = "pending"
	Delivered State = "delivered"
	Failed    State = "failed"
)

// States returns all states, in the order in which a reader must list them to miss no delivery that the
// master moves.
func States() []State { return []State{Pending, Delivered, Failed} }

// Dir returns the parent znode of the deliveries in this state.
func (s State) Dir() string { return Path + "/" + string(s) }

// Prefix returns the path of a task's delivery in this state, without the sequence number.
func (s State) Prefix(task string) string { return s.Dir() + "/" + task + "_" }

// TaskOf returns the task ID in the name of a delivery's znode.
func TaskOf(name string) string {
	task, _, _ := strings.Cut(name, "_")
	return task
}

// CompareNames orders the znodes of one directory, oldest first. Sequence numbers may wrap.
func CompareNames(a, b string) int {
	number := func(name string) int32 {
		n, _ := strconv.ParseInt(name[strings.LastIndexByte(name, '_')+1:], 10, 32) // 0 for a hand-made name
		return int32(n)
	}
	return int(number(a) - number(b))
}

// An Event describes a finished task. It is the "data" field of the payload.
type Event struct {
	ID       string            `json:"id"`
	Name     string            `json:"name,omitempty"`
	State    string            `json:"state"`
	Exit     *int              `json:"exit,omitempty"`
	Owner    string            `json:"owner,omitempty"`
	Queue    string            `json:"queue"`
	Labels   map[string]string `json:"labels,omitempty"`
	Workflow string            `json:"workflow,omitempty"`
	RetryOf  string            `json:"retry_of,omitempty"`
}

// A Delivery is one message with the record of the attempts to send it.
type Delivery struct {
	URL   string `json:"url"`
	Event Event  `json:"event"`

	// The first reader derives these fields from the znode's Stat, and later writes preserve them.
	ID    string    `json:"id,omitempty"`
	Ended time.Time `json:"ended,omitzero"`

	Attempts int       `json:"attempts,omitempty"`
	Last     time.Time `json:"last,omitzero"`   // when the last attempt ended
	Error    string    `json:"error,omitempty"` // why the last attempt failed
	Next     time.Time `json:"next,omitzero"`   // when the next attempt is due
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
		Type      string    `json:"type"`
		Timestamp time.Time `json:"timestamp"`
		Data      Event     `json:"data"`
	}{"task." + d.Event.State, d.Ended, d.Event})
	return data
}

// retryDelays holds the delay after each failed attempt. The delays add up to about three days.
var retryDelays = [...]time.Duration{
	5 * time.Second, time.Minute, 5 * time.Minute, 30 * time.Minute, 2 * time.Hour, 5 * time.Hour,
	10 * time.Hour, 14 * time.Hour, 20 * time.Hour, 24 * time.Hour,
}

// An Outcome is the outcome of one attempt to send a delivery.
type Outcome struct {
	Error      string        // empty if the receiver accepted the message
	Permanent  bool          // a retry cannot succeed
	RetryAfter time.Duration // the minimum delay that the receiver requested
}

// Record adds an attempt to the delivery, and returns the delivery's new state. The jitter is a random
// number from 0 to 1.
func (d *Delivery) Record(o Outcome, now time.Time, jitter float64) State {
	d.Attempts = max(0, d.Attempts) + 1
	d.Last, d.Error, d.Next = now.UTC(), o.Error, time.Time{}
	switch {
	case o.Error == "":
		return Delivered
	case o.Permanent || d.Attempts > len(retryDelays):
		return Failed
	}
	delay := time.Duration(float64(retryDelays[d.Attempts-1]) * (1 - jitter/4))
	d.Next = d.Last.Add(max(delay, min(o.RetryAfter, retryDelays[len(retryDelays)-1])))
	return Pending
}
