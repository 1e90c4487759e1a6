package schedule

import (
	"time"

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
		s, ok := e.step(now)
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
func (e *entry) step(now time.Time) (Step, bool) {
	r := e.record
	if e.lacksTaskID() {
		if r.Earlier != "" { // a client has created the run
			e.made = ""
		}
		return Step{Kind: Name, Record: r, Task: e.made, Zxid: e.Zxid}, true
	}
	if e.usesGap && !r.InGap(now) {
		e.startAfterLast()
		return Step{}, false
	}
	due := e.next // the earliest time at which the occurrence could have been handled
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
			return e.pass(e.table.Last(e.base(), now), now), true
		case r.Overlap == task.OverlapReplace && e.cancelled != r.Task:
			return Step{Kind: Cancel, Record: r, Task: r.Task}, true
		default:
			e.looked = false
			e.wake = now.Add(min(max(now.Sub(e.next)/10, minPollInterval), maxPollInterval))
			return Step{}, false
		}
	}
	at := e.next
	switch late := now.Sub(due) > missedAfter; {
	case late && r.Missed == task.MissedSkip:
		return e.pass(e.lastMissed(now), now), true
	case late, r.Overlap == task.OverlapQueue, r.Overlap == task.OverlapReplace:
		at = e.table.Last(e.base(), now) // one task covers all due occurrences
	}
	r = e.handled(at, at, now)
	r.Task, r.Earlier, r.Error = "", "", ""
	if r.Skipped.Equal(r.Last) { // in a gap; see entry.lacksTaskID
		r.Skipped = time.Time{}
	}
	return Step{Kind: Submit, Record: r, Spec: r.RunAt(e.name, at.In(e.table.Zone()))}, true
}

// handled returns the record in which all occurrences up to the time "until" are handled. Those before
// "unusedBefore" have created no task.
func (e *entry) handled(until, unusedBefore, now time.Time) task.Schedule {
	r := e.record
	if e.usesGap {
		r.GapAfter = until
		return r
	}
	if now.Sub(e.next) > missedAfter && e.next.Before(unusedBefore) {
		r.GapAfter, r.GapBefore = e.base(), unusedBefore
	}
	r.Last = until
	return r
}

// lastMissed returns the latest occurrence that an outage has made obsolete. That is every due
// occurrence, except for the most recent if it is not late.
func (e *entry) lastMissed(now time.Time) time.Time {
	last := e.table.Last(e.base(), now)
	if now.Sub(last) > missedAfter {
		return last
	}
	return e.table.Last(e.base(), last.Add(-time.Nanosecond))
}

// pass returns a step that skips all occurrences up to the given time.
func (e *entry) pass(until, now time.Time) Step {
	r := e.handled(until, until.Add(time.Nanosecond), now)
	if !e.usesGap {
		r.Skipped = until
	}
	return Step{Kind: Pass, Record: r}
}
