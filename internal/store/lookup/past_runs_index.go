package lookup

import (
	"cmp"
	"time"

	"github.com/mwqueue/mw/task"
)

// This file determines which scheduled times of a recurring task have run.
//
// A [PastRunIndex] holds the runs that can still be listed. The record [PastRuns] in the schedule's znode holds the successful
// times whose runs have left the history. Backfills and resumes consult both, so that no time runs twice by accident.

// A PastRun is a task that a schedule has submitted, or a retry of such a task.
type PastRun struct {
	ID      task.ID
	Root    task.ID     // the first run of the task's family
	At      time.Time   // the scheduled time
	Status  task.Status // empty if the run is unfinished
	Partial bool        // the run omits unsuccessful array elements
}

// NewPastRun returns the Run for a task. The status is empty if the task is unfinished.
func NewPastRun(id task.ID, spec *task.Spec, status task.Status) PastRun {
	return PastRun{ID: id, Root: cmp.Or(spec.RetryRoot, spec.RetryOf, id), At: spec.ScheduledAt, Status: status, Partial: spec.RetryPartial}
}

// isDecisive reports whether the run replaces the outcome of earlier runs for its time.
func (r PastRun) isDecisive() bool {
	return r.Status.IsFailure() && r.Status != task.StatusExpired || r.Status == task.StatusDone && !r.Partial
}

// A RunState summarizes all runs for one scheduled time.
type RunState int

// The states of a scheduled time.
const (
	RunMissing    RunState = iota // no run has succeeded, or a later run has failed
	RunUnfinished                 // a run is unfinished
	RunSucceeded
	RunUnknown // the ledger has lost the details of this period
)

// A PastRunIndex holds the runs of one schedule by scheduled time. The zero Index is empty.
type PastRunIndex struct {
	// Expired must be read after the runs were listed, or a run could be missing from both.
	Expired PastRuns

	unfinished, decisive map[int64]PastRun
}

// Add adds a run. The order of the calls does not matter.
func (x *PastRunIndex) Add(r PastRun) {
	if x.decisive == nil {
		x.unfinished, x.decisive = make(map[int64]PastRun), make(map[int64]PastRun)
	}
	at := r.At.Unix()
	if r.Status == "" {
		x.unfinished[at] = r
	} else if r.isDecisive() && isNewer(r.ID, x.decisive[at].ID) {
		x.decisive[at] = r
	}
}

// State returns the state of a scheduled time, and the run that determines it. The Run is zero if no listed run does.
func (x *PastRunIndex) State(at time.Time) (RunState, PastRun) {
	if r, ok := x.unfinished[at.Unix()]; ok {
		return RunUnfinished, r
	}
	r := x.decisive[at.Unix()]
	if r.Status == task.StatusDone {
		return RunSucceeded, r
	}
	state := RunMissing
	for _, s := range x.Expired {
		if !s.contains(at.Unix()) || !isNewer(s.Task, r.ID) {
			continue
		}
		if !s.Gaps {
			return RunSucceeded, PastRun{}
		}
		state = RunUnknown
	}
	return state, r
}

// isNewer reports whether task a is newer than task b, which may be empty.
func isNewer(a, b task.ID) bool { return b == "" || task.CompareIDs(a, b) > 0 }
