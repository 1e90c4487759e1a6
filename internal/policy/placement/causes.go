package placement

import (
	"time"

	"github.com/mwqueue/mw/internal/record/orderkey"
	"github.com/mwqueue/mw/task"
)

// A Cause is the scheduler's reason for not assigning a task. Masters send these values to clients.
type Cause string

// The causes. docs/internals/znodes.md describes them.
const (
	Parked       Cause = "parked"
	Unsupported  Cause = "unsupported"
	QueuePaused  Cause = "queue-paused"
	QueueLimit   Cause = "queue-limit"
	OwnerLimit   Cause = "owner-limit"
	OwnerQuota   Cause = "owner-quota"
	QueueTimeout Cause = "queue-timeout"
	ClusterLimit Cause = "cluster-limit"
	NoWorker     Cause = "no-worker"
	NoCapacity   Cause = "no-capacity"
	Isolation    Cause = "isolation"
)

// A Report is the master's response to GET /place.
type Report struct {
	task.Place

	// Causes is empty if the scheduler has not rejected the task, or if the master is older than 1.2.
	Causes []Cause `json:"causes,omitempty"`

	Start time.Time `json:"start,omitzero"`  // the predicted start, if the time limits allow a prediction
	Quota *Quota    `json:"quota,omitempty"` // set if the causes include OwnerQuota

	Order *orderkey.Wait `json:"order,omitempty"` // set if the task waits for its order key
}

// A Quota describes the resource of an owner's quota that a task is waiting for.
type Quota struct {
	Resource string `json:"resource"`
	Limit    int64  `json:"limit"`
	Used     int64  `json:"used"`
	Needed   int64  `json:"needed"`
}
