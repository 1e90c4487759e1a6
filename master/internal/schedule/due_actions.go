package schedule

import (
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// Kind is the type of a step. The package documentation describes each type.
type Kind uint8

// The kinds of steps.
const (
	Submit Kind = iota
	Pass
	Name
	Look
	Cancel
)

// A Step is an action for one schedule. A schedule has at most one step in flight.
type Step struct {
	Kind Kind
	Name string

	// Record is the new content of the schedule's znode in [Submit], [Pass] and [Name] steps. The
	// write is conditional on Version. In a Name step, the caller fills in the task ID.
	// Look and Cancel steps apply to all of the record's [task.Schedule.Runs].
	Record  task.Schedule
	Old     []byte // the znode's current data
	Version int32
	// In a Name step, Zxid is the schedule's last modification. That transaction created the task,
	// unless the schedule was changed afterwards.
	Zxid int64

	Spec []byte // in a Submit step, the task's encoded spec
	// In Look, Cancel and Name steps, Task is the schedule's last task. If it is empty in a Name
	// step, the caller must search for the task.
	Task task.ID
}

// Steps returns the steps that are due, limited in number by the "most" parameter. The "now"
// parameter is the time on ZooKeeper's clock.
func (b *Book) Steps(now time.Time, most int) (steps []Step) {
	for len(steps) < most && len(b.queue) > 0 && !b.queue[0].at.After(now) {
		e := b.queue[0]
		s, ok := e.step(now, b.restore)
		if ok {
			s.Name, s.Old, s.Version = e.name, e.Data, e.Version
			e.busy = true
			steps = append(steps, s)
		}
		b.reschedule(e)
	}
	return steps
}

// step plans the next step for a schedule that has a due occurrence or lacks its last task's ID.
func (e *entry) step(now time.Time, restore Restore) (Step, bool) {
	r := e.record
	if e.lacksTaskID() {
		if r.Earlier != "" { // a client has created the run
			e.made = ""
		}
		return Step{Kind: Name, Record: r, Task: e.made, Zxid: e.Zxid}, true
	}
	if e.mayBeAhead && r.Last.After(now) {
		return e.rewind(now), true
	}
	if e.mayBeAhead { // The caller has not noticed the step yet, so a rewind would look like an outage.
		e.mayBeAhead = false
		return Step{}, false
	}
	until := r.Log.OpenUntil(e.next, now)
	latest := e.table.Last(e.base, until) // the last due occurrence that directly follows the next one
	due := e.next                         // the earliest time at which the occurrence could have been handled
	if restore.pauses(r) {
		return e.pass(latest), true
	}
	if !e.next.After(restore.At) {
		if latest.After(restore.At) {
			latest = e.table.Last(e.base, restore.At)
		}
		return e.pass(latest), true
	}
	if r.Overlap != "" && r.Task != "" {
		switch {
		case !e.looked:
			return Step{Kind: Look, Record: r, Task: r.Task}, true
		case !e.ended.IsZero():
			if e.ended.After(due) {
				due = e.ended
			}
		case r.Overlap == task.OverlapSkip:
			e.looked = false
			return e.pass(latest), true
		case r.Overlap == task.OverlapReplace && e.cancelled != r.Task:
			return Step{Kind: Cancel, Record: r, Task: r.Task}, true
		default:
			e.looked = false
			e.wake = now.Add(min(max(now.Sub(e.next)/10, minPollInterval), maxPollInterval))
			return Step{}, false
		}
	}
	late := now.Sub(due) > missedAfter
	following, _ := r.Log.Next(e.table.Next, latest)
	switch {
	case r.Missed == task.MissedAll:
	case late && !following.IsZero() && !following.After(now): // The outage spans occurrences that have run.
		return e.pass(latest), true
	case late && r.Missed == task.MissedSkip && now.Sub(latest) > missedAfter:
		return e.pass(latest), true
	case late && r.Missed == task.MissedSkip:
		return e.pass(e.before(latest)), true
	case late, r.Overlap == task.OverlapQueue, r.Overlap == task.OverlapReplace:
		return e.submit(latest), true // one task covers all due occurrences
	}
	return e.submit(e.next), true
}

func (r Restore) pauses(s task.Schedule) bool {
	if r.Pause == nil {
		return false
	}
	spec, _ := task.ParseSpec([]byte(s.Spec)) // the schedule has been validated
	return r.Pause.Pauses(spec.QueueName())
}

// before returns the unhandled occurrence before the given one, or the zero time if there is none.
func (e *entry) before(at time.Time) time.Time { return e.table.Last(e.base, at.Add(-time.Nanosecond)) }

// submit returns a step that creates the task of an occurrence. Any unhandled occurrences before it are missed.
func (e *entry) submit(at time.Time) Step {
	r, previous := e.record, e.base
	if at.After(e.next) {
		previous = e.before(at)
		r.Log = e.logMissed(previous)
	}
	r.Last, r.Log = at, r.Log.WithRun(previous, at)
	r.Task, r.Earlier, r.Error = "", "", ""
	if !r.Skipped.Before(at) { // The clock was set back; see also entry.lacksTaskID.
		r.Skipped = time.Time{}
	}
	return Step{Kind: Submit, Record: r, Spec: r.RunAt(e.name, at.In(e.table.Zone()))}
}

// pass returns a step that skips all occurrences up to the given one.
func (e *entry) pass(last time.Time) Step {
	r := e.record
	r.Last, r.Skipped, r.Log = last, last, e.logMissed(last)
	return Step{Kind: Pass, Record: r}
}

// logMissed returns the log in which all unhandled occurrences up to the given one are missed.
func (e *entry) logMissed(last time.Time) *records.ScheduleLog {
	r := e.record
	series := records.MissedSeries{After: e.base, Before: e.table.Next(last), Cron: r.Cron, Zone: r.Zone}
	return r.Log.WithMissed(series, e.next, last)
}

// rewind returns a step that makes the schedule follow a clock that was set back.
func (e *entry) rewind(now time.Time) Step {
	r := e.record
	r.Log = r.Log.Rewound(now)
	r.Last = r.Log.Last
	return Step{Kind: Pass, Record: r}
}
