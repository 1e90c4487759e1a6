package dashboard

import (
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// This file derives the facts about a schedule that depend on all of its runs, and not only on one page of them.

func (e *entry) isRun() bool { return e.schedule != "" && e.stepOf == "" && e.hookOf == "" }

// repairedRuns maps each unsuccessful run of a schedule to the later run whose success counts for the same time.
func (x *index) repairedRuns() map[task.ID]task.ID {
	type owned struct{ schedule, owner string }
	times := make(map[owned]*lookup.PastRunIndex)
	var unsuccessful []*entry
	for _, e := range x.entries() {
		if !e.isRun() || e.ended == 0 || e.scheduledAt == 0 {
			continue
		}
		key := owned{e.schedule, e.owner}
		if times[key] == nil {
			times[key] = new(lookup.PastRunIndex)
		}
		times[key].Add(lookup.PastRun{ID: e.id, At: e.scheduledAt.time(), Status: task.Status(e.state), Partial: e.isPartial, Started: e.hasStarted})
		if e.state != string(task.StatusDone) {
			unsuccessful = append(unsuccessful, e)
		}
	}
	repaired := make(map[task.ID]task.ID)
	for _, e := range unsuccessful {
		if id := times[owned{e.schedule, e.owner}].RepairOf(e.id, e.scheduledAt.time()); id != "" {
			repaired[e.id] = id
		}
	}
	return repaired
}

// A PendingRun is the unfinished run that holds up a schedule.
type PendingRun struct {
	ID          task.ID     `json:"id"`                    // The run's ID.
	ScheduledAt time.Time   `json:"scheduled_at,omitzero"` // The time for which the run was scheduled.
	Blocked     *ops.Reason `json:"blocked,omitempty"`     // Why the run cannot continue without intervention.
}

// maxExaminedSteps limits the steps of a run whose pending reasons are read.
const maxExaminedSteps = 10

// unfinishedRuns holds the unfinished runs of one schedule.
type unfinishedRuns struct {
	runs    []PendingRun // oldest first
	waiters []task.ID    // the runs that may be waiting for another schedule
	ready   []task.ID    // the oldest run and its steps, if they are neither running nor waiting for a dependency
}

func (x *index) unfinishedRuns(schedule string, now millis) (u unfinishedRuns) {
	for _, e := range x.entries() {
		if e.ended != 0 {
			continue
		}
		if e.isRun() && e.schedule == schedule {
			u.runs = append(u.runs, PendingRun{ID: e.id, ScheduledAt: e.scheduledAt.time()})
			if e.awaitsSchedule && e.state == submit.StateWaiting {
				u.waiters = append(u.waiters, e.id)
			}
		}
		if len(u.runs) == 0 || e.id != u.runs[0].ID && e.stepOf != u.runs[0].ID || len(u.ready) > maxExaminedSteps {
			continue
		}
		if state, _ := x.stateOf(e, now); state == submit.StateWaiting || state == submit.StateHeld {
			u.ready = append(u.ready, e.id)
		}
	}
	return u
}

// pendingRun returns the oldest run that waits for a repair of another schedule, or else the oldest unfinished run.
// It returns nil if all runs have finished.
func (s *Service) pendingRun(ctx context.Context, u unfinishedRuns) (*PendingRun, error) {
	if len(u.runs) == 0 {
		return nil, nil
	}
	blocked, err := s.blockedWaits(ctx, u.waiters, time.Now())
	if err != nil {
		return nil, err
	}
	if len(blocked) > 0 {
		w := blocked[0]
		run := u.runs[slices.IndexFunc(u.runs, func(r PendingRun) bool { return r.ID == w.Waiter })]
		run.Blocked = &ops.Reason{Text: "it " + w.Text, Remedy: w.Remedy, Task: w.Run}
		return &run, nil
	}
	run := u.runs[0]
	run.Blocked, err = s.queue.BlockingReason(ctx, u.ready)
	return &run, err
}
