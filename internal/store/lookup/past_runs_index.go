package lookup

import (
	"cmp"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/workflow"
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
	Started bool        // see [workflow.HasStarted]
}

// NewPastRun returns the PastRun for an unfinished task.
func NewPastRun(id task.ID, spec *task.Spec) PastRun {
	return PastRun{ID: id, Root: cmp.Or(spec.RetryRoot, spec.RetryOf, id), At: spec.ScheduledAt, Partial: spec.RetryPartial}
}

// Ended returns the run with its final status, given the number and the record of its last attempt.
func (r PastRun) Ended(status task.Status, attempts int, last task.Attempt) PastRun {
	r.Status, r.Started = status, workflow.HasStarted(attempts, last)
	return r
}

// isDecisive reports whether the run replaces the outcome of earlier runs for its time.
func (r PastRun) isDecisive() bool {
	switch r.Status {
	case task.StatusDone:
		return !r.Partial
	case task.StatusExpired:
		return r.Started
	}
	return r.Status.IsFailure()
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

	// These maps hold the newest such run of each time. A stopped run has finished without deciding its time.
	unfinished, decisive, stopped, stoppedHalfway map[int64]PastRun
}

// Add adds a run. The order of the calls does not matter.
func (x *PastRunIndex) Add(r PastRun) {
	if x.decisive == nil {
		x.unfinished, x.decisive = make(map[int64]PastRun), make(map[int64]PastRun)
		x.stopped, x.stoppedHalfway = make(map[int64]PastRun), make(map[int64]PastRun)
	}
	keepNewest := func(runs map[int64]PastRun) {
		if isNewer(r.ID, runs[r.At.Unix()].ID) {
			runs[r.At.Unix()] = r
		}
	}
	switch {
	case r.Status == "":
		x.unfinished[r.At.Unix()] = r
	case r.isDecisive():
		keepNewest(x.decisive)
	case r.Status != task.StatusDone:
		if keepNewest(x.stopped); r.Started {
			keepNewest(x.stoppedHalfway)
		}
	}
}

// RepairOf returns the listed run whose success counts for a time, if it is newer than the given run. Otherwise it
// returns "".
func (x *PastRunIndex) RepairOf(id task.ID, at time.Time) task.ID {
	if state, success := x.State(at); state == RunSucceeded && success.ID != "" && isNewer(success.ID, id) {
		return success.ID
	}
	return ""
}

// StoppedRerun returns the newest run for a successful time, if that run follows the success and was cancelled or has
// never started. Otherwise it returns the zero value.
func (x *PastRunIndex) StoppedRerun(at time.Time) PastRun {
	if state, _ := x.State(at); state == RunSucceeded && x.followsSuccess(x.stopped[at.Unix()]) {
		return x.stopped[at.Unix()]
	}
	return PastRun{}
}

// followsSuccess reports whether a run is known to be newer than the success of its time.
func (x *PastRunIndex) followsSuccess(r PastRun) bool {
	if r.ID == "" {
		return false
	}
	if _, success := x.State(r.At); success.ID != "" {
		return isNewer(r.ID, success.ID)
	}
	return !slices.ContainsFunc(x.Expired.Since(r.ID), func(s span) bool { return s.contains(r.At.Unix()) })
}

// Newest returns the listed run from which the work for a time continues: an unfinished run, or else the newest run that
// has done any work. It returns the zero value if there is none, or if that run has left the history.
func (x *PastRunIndex) Newest(at time.Time) PastRun {
	state, run := x.State(at)
	switch stopped := x.stoppedHalfway[at.Unix()]; {
	case state == RunUnfinished:
	case state == RunSucceeded && x.followsSuccess(stopped):
		return stopped
	case state != RunSucceeded && stopped.ID != "" && isNewer(stopped.ID, run.ID):
		return stopped
	}
	return run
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
