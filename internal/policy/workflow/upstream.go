package workflow

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/mwqueue/mw/task"
)

// UpstreamPath returns the path of a workflow's [Upstream].
func UpstreamPath(id task.ID) string { return task.Path(id) + "/upstream" }

// An Upstream records which run of another schedule a workflow is waiting for.
//
//mw:record Upstream run: The data of /tasks/T/upstream, in a workflow that has `after_schedules`.
type Upstream struct {
	// State is the state of the awaited time: "unfinished", "failed", "missing" if it has no run that has succeeded or
	// failed, or "unknown" if its outcome is forgotten. It is "succeeded" once all awaited times have succeeded, and
	// never changes afterwards.
	State UpstreamState `json:"state"`

	Schedule string    `json:"schedule,omitempty"` // the awaited schedule
	At       time.Time `json:"at,omitzero"`        // the awaited time, in that schedule's time zone
	Run      task.ID   `json:"run,omitempty"`      // the unfinished or failed run
}

// An UpstreamState is the state of a scheduled time that a workflow depends on.
type UpstreamState string

// The values of [Upstream].State.
const (
	UpstreamSucceeded  UpstreamState = "succeeded"
	UpstreamUnfinished UpstreamState = "unfinished"
	UpstreamFailed     UpstreamState = "failed"
	UpstreamMissing    UpstreamState = "missing"
	UpstreamUnknown    UpstreamState = "unknown"
)

// ParseUpstream returns the record in the data of [UpstreamPath], or the zero value.
func ParseUpstream(data []byte) (u Upstream) {
	_ = json.Unmarshal(data, &u) // The master replaces malformed data.
	return u
}

// Encode returns the data of [UpstreamPath].
func (u Upstream) Encode() []byte {
	data, _ := json.Marshal(u) // The time precedes a time that was decoded from JSON, so it is valid.
	return data
}

// Explain describes the wait. The remedy is the command that repairs the awaited time, or "" if it needs no repair.
func (u Upstream) Explain() (text, remedy string) {
	at := u.At.Format(time.RFC3339)
	text = fmt.Sprintf("waits for the schedule %s to succeed for %s", u.Schedule, at)
	backfill := fmt.Sprintf("mw cron backfill %s --from %s --to %[2]s", u.Schedule, at)
	switch u.State {
	case UpstreamUnfinished:
		return fmt.Sprintf("%s: its run %s has not finished", text, u.Run.Short()), ""
	case UpstreamFailed:
		return fmt.Sprintf("%s: its run %s has failed", text, u.Run.Short()), "mw resume " + u.Run.Short()
	case UpstreamMissing:
		return text + ": that time has no successful run", backfill
	case UpstreamUnknown:
		return text + ": the outcome of that time has left the history", backfill + " --all"
	}
	return "", ""
}
