// Package schedule decides when recurring schedules create tasks. It is pure: it does no I/O,
// starts no goroutine and reads no clock.
//
//	b := schedule.New()
//	b.Set("nightly", state) // for each schedule, and whenever one changes
//	for _, step := range b.Steps(now, 32) {
//		// execute the step -> b.Set and b.Done, or b.Looked
//	}
//	// wait for a change, a finished step, or b.Wake()
//
// # Steps
//
//	Submit   update the schedule · create the task    an occurrence is due
//	Pass     update the schedule                      an occurrence is skipped, or the clock was set back
//	Name     update the schedule                      records the created task's ID
//	Look     read whether the last task has finished  the schedule has an overlap policy
//	Cancel   submit a request to cancel that task     the next task replaces it
//
// Every update is conditional on the schedule's version, and Submit and Pass record the last
// handled occurrence. An occurrence therefore never creates two tasks, even after lost replies or a
// failover.
//
// # Missed occurrences
//
// An occurrence is handled individually if a master is leading within two minutes of it, which is
// enough for a failover. After a longer outage, all due occurrences are handled together, and
// create at most one task, unless the policy is [task.MissedAll].
//
// # Restores
//
// An occurrence before a restore may have run in the data that was lost. It is passed as missed, whatever the policy.
// So is each occurrence that falls due while the restore pauses the schedule's queue.
//
// # Clock steps
//
// A forward step of the clock looks like an outage. After a step back, the schedule's position
// follows the clock, and the schedule's log excludes the occurrences that have already run.
package schedule

import (
	"cmp"
	"container/heap"
	"time"

	"github.com/mwqueue/mw/internal/records/restorepause"
	"github.com/mwqueue/mw/internal/sys/minheap"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/timetable"
)

const (
	// missedAfter is the delay after which an occurrence counts as missed.
	missedAfter = 2 * time.Minute

	// minRewind is the smallest step back of the clock that a schedule follows. After a smaller step, it waits.
	minRewind = time.Minute

	// errorPause is the retry delay after a failed step.
	errorPause = 15 * time.Second

	// While an unfinished task blocks the next occurrence, the task is polled. The interval is a
	// tenth of the time for which the occurrence is overdue, clamped to these bounds.
	minPollInterval, maxPollInterval = time.Second, 10 * time.Second
)

// A Book holds the state of all schedules. It is not safe for concurrent use.
type Book struct {
	entries map[string]*entry
	queue   wakeQueue
	restore Restore
}

// A Restore describes the cluster's latest restore. It is zero if there was none.
type Restore struct {
	At    time.Time
	Pause *restorepause.Record
}

// SetRestore reports the latest restore. The first call must precede [Book.Set].
func (b *Book) SetRestore(r Restore) { b.restore = r }

// New returns an empty [Book].
func New() *Book { return &Book{entries: make(map[string]*entry)} }

// State is the result of reading a schedule's znode.
type State struct {
	Data    []byte    // the znode's data
	Version int32     // the data version
	Zxid    int64     // zxid of the last modification
	Changed time.Time // time of the last modification, on ZooKeeper's clock; the present if that time is in the future
}

// An entry is the state of one schedule.
type entry struct {
	State
	name   string
	record task.Schedule
	table  *timetable.Table // nil if the schedule is invalid or paused

	mayBeAhead bool // the clock may have been set back since the master last advanced the schedule

	base  time.Time // the time up to which all occurrences have been handled
	next  time.Time // the first unhandled occurrence; zero if there is none
	wake  time.Time // when to plan a step for the next occurrence
	pause time.Time // end of the retry delay after a failed step
	busy  bool      // a step is in flight
	at    time.Time // cached result of nextWake; the heap key
	index int       // 1-based index in Book.queue; 0 if the entry is not queued

	made      task.ID   // the last created task, until its ID is stored in the schedule's znode
	notFound  bool      // the search for the last created task found nothing
	looked    bool      // the "ended" field holds the result of a recent Look step
	ended     time.Time // when the last task finished; zero if it has not
	cancelled task.ID   // the task for which a cancel request was submitted
}

// Set adds or updates a schedule. It ignores a state that is not newer than the current one. An
// error means that this schedule is invalid and creates no tasks; other schedules are not affected.
func (b *Book) Set(name string, s State) error {
	e := b.entries[name]
	if e == nil {
		e = &entry{name: name}
		b.entries[name] = e
	} else if s.Zxid <= e.Zxid {
		return nil
	}
	defer b.reschedule(e)
	before := e.record.Task
	e.State, e.table, e.next, e.notFound, e.mayBeAhead = s, nil, time.Time{}, false, false
	record, err := task.ParseSchedule(s.Data)
	if e.record = record; record.Task != before {
		e.looked, e.ended = false, time.Time{}
	}
	if record.Task != "" {
		e.made = ""
	}
	if err != nil {
		return err
	}
	table, err := timetable.Parse(record.Cron, record.Zone)
	if err != nil || record.Paused {
		return err
	}
	e.table = table
	e.next, e.base = record.Log.Next(table.Next, cmp.Or(record.Last, s.Changed))
	e.wake = e.next
	// A future position that a client has written is a timed pause.
	e.mayBeAhead = record.Log != nil && record.Log.Last.Equal(record.Last) && record.Last.Sub(s.Changed) > minRewind
	return nil
}

// Remove removes a deleted schedule.
func (b *Book) Remove(name string) {
	if e := b.entries[name]; e != nil && e.index > 0 {
		heap.Remove(&b.queue, e.index-1)
	}
	delete(b.entries, name)
}

// Has reports whether the named schedule exists.
func (b *Book) Has(name string) bool { return b.entries[name] != nil }

// Len returns the number of schedules.
func (b *Book) Len() int { return len(b.entries) }

// nextWake returns when the schedule needs its next step, or the zero time if it needs none.
func (e *entry) nextWake() time.Time {
	at := e.wake
	switch {
	case e.lacksTaskID(), e.mayBeAhead:
		at = e.Changed
	case e.table == nil || e.next.IsZero():
		return time.Time{}
	}
	if e.busy {
		return time.Time{}
	}
	if e.pause.After(at) {
		return e.pause
	}
	return at
}

// lacksTaskID reports whether the schedule has created a task whose ID is not stored in the
// schedule's znode yet. It returns false after a search for that task has failed.
func (e *entry) lacksTaskID() bool {
	r := e.record
	return r.Task == "" && !r.Last.IsZero() && !r.Last.Equal(r.Skipped) && r.Error == "" && !e.notFound
}

// Looked records the result of a [Look] step. The "ended" parameter is the time at which the task
// finished, on ZooKeeper's clock, or zero if the task is unfinished.
func (b *Book) Looked(s Step, ended time.Time) {
	e := b.entries[s.Name]
	if e == nil {
		return
	}
	defer b.reschedule(e)
	e.busy = false
	if e.record.Task == s.Task {
		e.looked, e.ended = true, ended
	}
}

// Done records the result of a step of any kind except [Look]. A failed step is planned again after
// a delay. Pass the schedule's new state to [Book.Set] before calling Done. The "made" parameter is
// the task that the step created, found or recorded, if any.
func (b *Book) Done(s Step, made task.ID, now time.Time, err error) {
	e := b.entries[s.Name]
	if e == nil {
		return
	}
	defer b.reschedule(e)
	e.busy = false
	switch {
	case err != nil:
		e.pause = now.Add(errorPause)
	case s.Kind == Submit:
		e.made = made
	case s.Kind == Name && e.record.Task == "": // the task was not found, or the schedule was changed concurrently
		e.made, e.notFound = made, made == "" && e.Zxid == s.Zxid
	case s.Kind == Cancel:
		e.cancelled = s.Task
	}
}

// wakeQueue is a min-heap of schedules, ordered by the time of their next step.
type wakeQueue = minheap.Indexed[*entry]

func (e *entry) Before(other *entry) bool { return e.at.Before(other.at) }
func (e *entry) SetIndex(i int)           { e.index = i + 1 }

// reschedule updates an entry's position in the queue after the entry has changed.
func (b *Book) reschedule(e *entry) {
	switch e.at = e.nextWake(); {
	case e.at.IsZero() && e.index > 0:
		heap.Remove(&b.queue, e.index-1)
	case e.at.IsZero():
	case e.index > 0:
		heap.Fix(&b.queue, e.index-1)
	default:
		heap.Push(&b.queue, e)
	}
}

// Wake returns when the next step is due on ZooKeeper's clock, or the zero time if none is pending.
func (b *Book) Wake() time.Time {
	if len(b.queue) == 0 {
		return time.Time{}
	}
	return b.queue[0].at
}
