package workflow

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/timetable"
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

	// Pending is true in the state "missing" if the awaited schedule has yet to process that time, as with the overlap
	// policy "queue".
	Pending bool `json:"pending,omitempty"`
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
	cause, remedy := u.cause()
	if cause == "" {
		return "", ""
	}
	return fmt.Sprintf("waits for %s: %s", u.goal(), cause), remedy
}

// ExpiryText describes the end of a wait at its time limit.
func (u Upstream) ExpiryText(limit time.Duration) string {
	cause, remedy := u.cause()
	if remedy != "" {
		cause += " (" + remedy + ")"
	}
	return fmt.Sprintf("it has waited %v for %s: %s", limit, u.goal(), cause)
}

// NeedsRepair reports whether the awaited time cannot succeed without a resume or a backfill.
func (u Upstream) NeedsRepair() bool {
	_, remedy := u.cause()
	return remedy != ""
}

// BackfillCommand returns the command that runs the awaited time.
func (u Upstream) BackfillCommand() string {
	return fmt.Sprintf("mw cron backfill %s --from %s --to %[2]s", u.Schedule, u.At.Format(time.RFC3339))
}

func (u Upstream) goal() string {
	return fmt.Sprintf("the schedule %s to succeed for %s", u.Schedule, u.At.Format(time.RFC3339))
}

func (u Upstream) cause() (text, remedy string) {
	switch {
	case u.State == UpstreamUnfinished:
		return "its run " + u.Run.Short() + " has not finished", ""
	case u.State == UpstreamFailed:
		return "its run " + u.Run.Short() + " has failed", "mw resume " + u.Run.Short()
	case u.State == UpstreamMissing && u.Pending:
		return "its run has not been submitted yet", ""
	case u.State == UpstreamMissing:
		return "that time has no successful run", u.BackfillCommand()
	case u.State == UpstreamUnknown:
		return "the outcome of that time has left the history", u.BackfillCommand() + " --all"
	}
	return "", ""
}

// AwaitedTime returns a schedule's latest due time at or before the given time, in the schedule's time zone. For an
// "@every" expression, phase is any of its due times; otherwise it must be zero. Times are compared in whole seconds.
func AwaitedTime(table *timetable.Table, phase, at time.Time) time.Time {
	at = at.Truncate(time.Second)
	if phase.IsZero() {
		return table.Last(at.AddDate(-4, 0, -1), at).In(table.Zone()) // The rarest date is February 29.
	}
	interval := table.Next(at).Sub(at)
	return at.Add(-(at.Sub(phase.Truncate(time.Second))%interval + interval) % interval).In(table.Zone())
}

// A Wait is an unfinished workflow with its [Upstream].
type Wait struct {
	Upstream
	Waiter task.ID
	Since  time.Time // when the master recorded the state
}

// A BlockedWait is a wait that cannot succeed without intervention.
type BlockedWait struct {
	Wait
	Text, Remedy string // as from [Upstream.Explain]
}

// upstreamLag is how long the master may take to record a run that was submitted together with its waiter.
const upstreamLag = 5 * time.Second

// BlockedWaits returns the waits whose awaited time needs a repair, and those that form a cycle. It omits a wait for a
// run that is blocked itself, because that run is the cause.
func BlockedWaits(waits []Wait, now time.Time) (blocked []BlockedWait) {
	awaited := make(map[task.ID]task.ID)
	for _, w := range waits {
		if w.State == UpstreamUnfinished {
			awaited[w.Waiter] = w.Run
		}
	}
	inCycle := cycleMembers(awaited)
	for _, w := range waits {
		text, remedy := w.Explain()
		if inCycle[w.Waiter] {
			text = fmt.Sprintf("waits for %s: its run %s waits for this workflow", w.goal(), w.Run.Short())
			remedy = fmt.Sprintf(`remove "after" from one of the schedules, then: mw cancel %s`, w.Waiter.Short())
		}
		mayHaveRun := w.State == UpstreamMissing && now.Sub(w.Since) < upstreamLag
		if remedy != "" && !mayHaveRun {
			blocked = append(blocked, BlockedWait{w, text, remedy})
		}
	}
	return blocked
}

// cycleMembers returns the tasks that lead back to themselves.
func cycleMembers(next map[task.ID]task.ID) map[task.ID]bool {
	members := make(map[task.ID]bool)
	reachedFrom := make(map[task.ID]task.ID)
	for start := range next {
		id := start
		for ; id != "" && reachedFrom[id] == ""; id = next[id] {
			reachedFrom[id] = start
		}
		for ; reachedFrom[id] == start && !members[id]; id = next[id] {
			members[id] = true
		}
	}
	return members
}
