// Package lease defines the leases of remote workers. A remote worker has no ZooKeeper session, so
// its registration is persistent, and a lease takes the place of the session timeout.
package lease

import (
	"encoding/json"
	"time"
)

const (
	// Dir is the parent of all leases.
	Dir = "/leases"

	// Capability is the capability of masters that expire leases.
	Capability = "leases"

	// Remote is the capability by which masters and clients recognize a remote worker. No task requires it.
	Remote = "remote"

	// FailurePrefix starts the names of an array's children that record why an element failed on a
	// remote worker. The element's position follows.
	FailurePrefix = "failure-"
)

// These are the bounds and the default of a lease's time to live.
const (
	MinTTL     = time.Second
	DefaultTTL = 40 * time.Second
	MaxTTL     = time.Hour
)

// Path returns the path of a worker instance's lease.
func Path(instance string) string { return Dir + "/" + instance }

// A Record is the data of a lease. Every heartbeat rewrites it.
type Record struct {
	Token    string          `json:"token"` // identifies the token that registered the worker
	Seconds  float64         `json:"ttl"`
	Progress json.RawMessage `json:"progress,omitempty"` // a list of task.Progress
	Output   []Output        `json:"output,omitempty"`
}

// Parse decodes a lease. Malformed fields are left zero.
func Parse(data []byte) (r Record) {
	_ = json.Unmarshal(data, &r)
	return r
}

// Encode is the inverse of [Parse].
func (r Record) Encode() []byte {
	data, _ := json.Marshal(r) // Progress is valid JSON.
	return data
}

// TTL returns the time to live, or the default if the record's value is out of bounds.
func (r Record) TTL() time.Duration {
	if r.Seconds < MinTTL.Seconds() || r.Seconds > MaxTTL.Seconds() {
		return DefaultTTL
	}
	return time.Duration(r.Seconds * float64(time.Second))
}
