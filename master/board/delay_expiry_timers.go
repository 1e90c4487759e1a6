package board

import (
	"container/heap"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/sys/minheap"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A clock holds the time of the current round, and collects requests for the next wake-up.
type clock struct {
	start        time.Time // just before the board was created
	serviceStart time.Time // the start field converted to ZooKeeper's clock; zero before the first term
	now          time.Time // as of the last Tick
	alarm        time.Time // the earliest requested wake-up; zero if there is none
}

// elapsed returns the time since the board was created. It is never 0, so fields that store an
// elapsed time use 0 for "unset".
func (c *clock) elapsed() time.Duration { return c.now.Sub(c.start) }

// serviceNow returns the current time on ZooKeeper's clock, which is the clock of the znodes'
// timestamps. The result advances monotonically within a term. Before the first term it is the
// local time.
func (c *clock) serviceNow() time.Time {
	if c.serviceStart.IsZero() {
		return c.now
	}
	return c.serviceStart.Add(c.elapsed())
}

// isFuture reports whether a time on ZooKeeper's clock is still ahead.
func (c *clock) isFuture(at time.Time) bool { return at.After(c.serviceNow()) }

// local converts a time on ZooKeeper's clock to the local clock.
func (c *clock) local(at time.Time) time.Time { return c.now.Add(at.Sub(c.serviceNow())) }

// wakeAt requests a call of [Board.Tick] no later than the given time.
func (c *clock) wakeAt(at time.Time) {
	if c.alarm.IsZero() || at.Before(c.alarm) {
		c.alarm = at
	}
}

// waitUntil reports whether the deadline is still ahead, and if so requests a Tick for it.
func (c *clock) waitUntil(deadline time.Time) bool {
	if !c.now.Before(deadline) {
		return false
	}
	c.wakeAt(deadline)
	return true
}

// timers holds the deadlines of units. A timer is not removed when its unit changes state; a stale
// timer is ignored when it fires.
//
// Delays and expiries are in Unix milliseconds on ZooKeeper's clock, so they stay valid across terms.
type timers struct {
	clock *clock
	units *unitTable

	retries timerHeap // retries of parked units and of failed Retire moves; times are clock.elapsed values in nanoseconds
	delays  timerHeap // future start times and retry backoffs
	expiry  timerHeap // deadlines from task.Spec.Expire; the worker enforces them for assigned units
	expired []Unit    // unassigned units whose deadline has passed
}

type timer struct {
	at    int64
	unit  Unit
	state state // the unit's state when the timer was set; unused for expiry
}

// A timerHeap is a min-heap of timers.
type timerHeap = minheap.Of[timer]

func (t timer) Before(other timer) bool { return t.at < other.at }

// retryAfter sets a retry timer, which fires only if the unit is still in its current state.
func (ts *timers) retryAfter(u Unit, r *record, after time.Duration) {
	heap.Push(&ts.retries, timer{int64(ts.clock.elapsed() + after), u, r.state})
}

// delay keeps a unit out of the ready queues until the given time.
func (ts *timers) delay(u Unit, r *record, until time.Time) {
	if r.state != delayed {
		ts.units.setState(r, delayed)
		heap.Push(&ts.delays, timer{until.UnixMilli() + 1, u, delayed})
	}
}

// dueRetries removes the retry timers that are due and yields their units.
func (ts *timers) dueRetries(yield func(Unit, *record) bool) {
	ts.fire(&ts.retries, int64(ts.clock.elapsed()), yield)
}

// dueDelays removes the delay timers that are due and yields their units.
func (ts *timers) dueDelays(yield func(Unit, *record) bool) {
	ts.fire(&ts.delays, ts.clock.serviceNow().UnixMilli(), yield)
}

func (ts *timers) fire(h *timerHeap, now int64, yield func(Unit, *record) bool) {
	for len(*h) > 0 && (*h)[0].at <= now {
		t := heap.Pop(h).(timer)
		if r := ts.units.get(t.unit); r != nil && r.state == t.state && !yield(t.unit, r) {
			return
		}
	}
}

// setAlarm requests a Tick for the earliest timer.
func (ts *timers) setAlarm(leading bool) {
	c := ts.clock
	if len(ts.retries) > 0 {
		c.wakeAt(c.start.Add(time.Duration(ts.retries[0].at)))
	}
	if len(ts.delays) > 0 {
		c.wakeAt(c.local(time.UnixMilli(ts.delays[0].at)))
	}
	if leading && len(ts.expired) == 0 && len(ts.expiry) > 0 {
		c.wakeAt(c.local(time.UnixMilli(ts.expiry[0].at)))
	}
}

const (
	// expiryRecheck is the interval at which an expired unit is checked again until it has
	// finished. One check is not enough, because the move that ends the unit may fail, the term may
	// end, or the unit's worker may die.
	expiryRecheck = time.Second

	// expiryCompactSize is the size that the expiry heap must reach before stale timers are removed
	// from it.
	expiryCompactSize = 10_000
)

// expireAt sets a unit's deadline. It is called when the unit's spec is first read.
func (ts *timers) expireAt(u Unit, at time.Time) {
	// Remove stale timers. A standby never pops this heap, so it would grow without bound.
	if n := len(ts.expiry); n >= expiryCompactSize && n >= 2*ts.units.n {
		ts.expiry = slices.DeleteFunc(ts.expiry, func(t timer) bool { return ts.units.isFinal(t.unit) })
		heap.Init(&ts.expiry)
	}
	heap.Push(&ts.expiry, timer{at: at.UnixMilli() + 1, unit: u})
}

// collectExpired adds the units whose deadline has passed to ts.expired. It does nothing while that
// list is not empty, so that the list cannot keep growing while ZooKeeper accepts no writes.
func (ts *timers) collectExpired() {
	if len(ts.expired) > 0 {
		return
	}
	now := ts.clock.serviceNow()
	for len(ts.expiry) > 0 && ts.expiry[0].at <= now.UnixMilli() {
		u := heap.Pop(&ts.expiry).(timer).unit
		if ts.units.isFinal(u) {
			continue
		}
		if r := ts.units.get(u); r.isPending() || r.state == dispatched {
			ts.expired = append(ts.expired, u)
		}
		heap.Push(&ts.expiry, timer{at: now.Add(expiryRecheck).UnixMilli(), unit: u})
	}
}

// endExpired ends the unassigned units whose deadline has passed.
func (p *planner) endExpired() {
	b := p.b
	for p.budget > 0 && len(b.timers.expired) > 0 {
		u := shift(&b.timers.expired)
		if a := b.arrays.find(u); a != nil && !b.units.isFinal(u) {
			if !a.expired { // Add the end request only once, because each request causes another read of the array.
				a.expired = true
				a.addEndRequest(endRequest{unit: allElements(u), letter: array.Expired})
			}
			continue
		}
		switch r := b.units.get(u); {
		case r == nil || !r.isPending():
		case r.class == unread: // The timer predates the term, and the task may be a workflow or an array that has begun.
			if !r.beingRead() {
				b.reads.addUrgent(Question{Unit: u})
			}
		case b.classes.of(r).isWorkflow:
			b.stopWorkflow(u, r, task.StatusExpired)
		default:
			m := Move{Kind: EndExpired, Unit: u}
			if b.classes.of(r).isArray { // no element has started; the counts are only for the metrics
				m.Counts = array.Counts{Expired: b.arrays.sizes[u.Task]}.Encode()
			}
			p.add(m)
		}
	}
}
