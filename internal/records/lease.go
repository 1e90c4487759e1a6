package records

import (
	"encoding/json"
	"time"
)

// This file defines the leases of remote workers. A remote worker has no ZooKeeper session, so
// its registration is persistent, and a lease takes the place of the session timeout.

const (
	// LeaseDir is the parent of all leases.
	LeaseDir = "/leases"

	// LeaseCapability is the capability of masters that expire leases.
	LeaseCapability = "leases"

	// LeaseRemote is the capability by which masters and clients recognize a remote worker. No task requires it.
	LeaseRemote = "remote"

	// LeaseFailurePrefix starts the names of an array's children that record why an element failed on a
	// remote worker. The element's position follows.
	LeaseFailurePrefix = "failure-"
)

// These are the bounds and the default of a lease's time to live.
const (
	MinLeaseTTL     = time.Second
	DefaultLeaseTTL = 40 * time.Second
	MaxLeaseTTL     = time.Hour
)

// LeasePath returns the path of a worker instance's lease.
func LeasePath(instance string) string { return LeaseDir + "/" + instance }

// A Lease is the data of a lease. Every heartbeat rewrites it.
//
//mw:record Lease: The data of /leases/W.
type Lease struct {
	Token    string          `json:"token"`              // the name and creation time of the token that registered the worker
	Seconds  float64         `json:"ttl"`                // the time to live, in seconds
	Progress json.RawMessage `json:"progress,omitempty"` // the list of progress reports in the last heartbeat
	Output   []LeaseOutput   `json:"output,omitempty"`   // the live output in the last heartbeat

	EnforcesTimeouts bool `json:"enforces_timeouts,omitempty"` // only the worker ends a job at its timeout
}

// ParseLease decodes a lease. Malformed fields are left zero.
func ParseLease(data []byte) (r Lease) {
	_ = json.Unmarshal(data, &r)
	return r
}

// Encode is the inverse of [ParseLease].
func (r Lease) Encode() []byte {
	data, _ := json.Marshal(r) // Progress is valid JSON.
	return data
}

// TTL returns the time to live, or the default if the record's value is out of bounds.
func (r Lease) TTL() time.Duration {
	if r.Seconds < MinLeaseTTL.Seconds() || r.Seconds > MaxLeaseTTL.Seconds() {
		return DefaultLeaseTTL
	}
	return time.Duration(r.Seconds * float64(time.Second))
}
