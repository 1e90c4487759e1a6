package placement

import (
	"time"

	"github.com/mwqueue/mw/internal/records"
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
	ServerMemory Cause = "server-memory"
	NoWorker     Cause = "no-worker"
	NoCapacity   Cause = "no-capacity"
	Isolation    Cause = "isolation"
)

// OrderKey is the cause that stands for [Report].Order. Masters do not send it.
const OrderKey Cause = "order-key"

// The causes that apply to one worker. NoCapacity and Isolation can also apply to one worker.
const (
	NotRegistered    Cause = "not-registered"
	Draining         Cause = "draining"
	Unhealthy        Cause = "unhealthy"
	WorkerPaused     Cause = "worker-paused"
	Silent           Cause = "silent"
	RunsSuspect      Cause = "runs-suspect"
	Emptying         Cause = "emptying"
	UnknownLoad      Cause = "unknown-load"
	Unsuitable       Cause = "unsuitable"
	StoreOutage      Cause = "store-outage"
	WorkerTimeLimit  Cause = "worker-time-limit"
	OnlyChildren     Cause = "only-children"
	Preempting       Cause = "preempting"
	Reserved         Cause = "reserved"
	OnTrial          Cause = "on-trial"
	ArrayWorkerLimit Cause = "array-worker-limit"
)

// A Report is the master's response to GET /place.
//
//mw:record Response to /place: The position of a waiting task, and the reasons why it waits.
type Report struct {
	task.Place

	// Causes is empty if the scheduler has not rejected the task.
	Causes []Cause `json:"causes,omitempty"`

	// Workers has the cause for each worker instance that would not take the task. It is set only on request.
	Workers map[string]Cause `json:"workers,omitempty"`

	Start time.Time `json:"start,omitzero"`  // the predicted start, if the time limits allow a prediction
	Quota *Quota    `json:"quota,omitempty"` // set if the causes include OwnerQuota

	Order *records.OrderWait `json:"order,omitempty"` // set if the task waits for its order key
}

// A Quota describes the resource of an owner's quota that a task is waiting for.
type Quota struct {
	Resource string `json:"resource"` // the resource's name
	Limit    int64  `json:"limit"`    // the quota
	Used     int64  `json:"used"`     // the amount that the owner's assigned tasks need
	Needed   int64  `json:"needed"`   // the amount that this task needs
}

// An Extension is the master's response to GET /extension.
type Extension struct {
	Delays task.ID `json:"delays,omitempty"` // the task whose reserved start the longer time limit would delay
}
