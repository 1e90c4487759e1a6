package board

import (
	"container/heap"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/task"
)

// A suspended task is [delayed] until its deadline. Every read of such a task also checks its mailbox, and the
// tasks that it waits for.

// MessagesSent reports that tasks have new messages.
func (b *Board) MessagesSent(units []Unit) {
	for _, u := range units {
		switch r := b.units.get(u); {
		case r == nil || r.isFinal():
		case r.state == delayed:
			b.reread(u, r, "")
		default: // The task may have just suspended itself, and a read in flight may have missed the message.
			b.hasMail[u] = true
		}
	}
	b.timers.compactDelays()
}

// Suspended returns the number of tasks that sleep or wait for a message.
func (b *Board) Suspended() (n int) {
	for u := range b.suspended {
		if r := b.units.get(u); r != nil && r.state == delayed {
			n++
		}
	}
	return n
}

// recheckSuspended queues a read of each suspended task, because an earlier master may have taken its wake-up.
// Background reads would starve on a busy cluster.
func (b *Board) recheckSuspended() {
	b.reads.suspended = slices.SortedFunc(maps.Keys(b.suspended), Unit.compare)
}

func (rq *readQueue) nextSuspended() (Question, bool) {
	for len(rq.suspended) > 0 {
		u := shift(&rq.suspended)
		if r := rq.units.get(u); r != nil && r.state == delayed && r.readAt == 0 && !r.beingRead() {
			return Question{Unit: u, Read: SpecFirst}, true
		}
	}
	return Question{}, false
}

// delayUnlessMailed delays a task, or reads it again if its last read may have missed a message.
func (b *Board) delayUnlessMailed(u Unit, r *record, a *Answer) {
	b.timers.delay(u, r, a.NotBefore)
	if a.Suspended && b.hasMail[u] {
		delete(b.hasMail, u)
		b.reread(u, r, "")
	}
}

// compactDelays removes the timers that messages have made obsolete, which may be years ahead. It keeps each delayed
// unit's earliest timer. An early timer is harmless, because its unit is read again.
func (ts *timers) compactDelays() {
	if n := len(ts.delays); n < expiryCompactSize || n < 2*ts.units.count[delayed] {
		return
	}
	earliest := make(map[Unit]int64)
	for _, t := range ts.delays {
		if at, seen := earliest[t.unit]; !seen || t.at < at {
			earliest[t.unit] = t.at
		}
	}
	ts.delays = slices.DeleteFunc(ts.delays, func(t timer) bool {
		if r := ts.units.get(t.unit); r == nil || r.state != delayed || earliest[t.unit] != t.at {
			return true
		}
		delete(earliest, t.unit)
		return false
	})
	heap.Init(&ts.delays)
}

// functionWaits holds what the last read has found about the tasks of declared durable functions.
type functionWaits struct {
	byTask  map[Unit]functionWait
	waiters map[task.Seq]map[Unit]bool // the inverse of functionWait.awaited
}

// A functionWait has the fields of an [Answer] with the same names.
type functionWait struct {
	awaited     []task.Seq
	compensates bool
	cancelAt    time.Time
}

func newFunctionWaits() functionWaits {
	return functionWaits{make(map[Unit]functionWait), make(map[task.Seq]map[Unit]bool)}
}

func (ws *functionWaits) forget(u Unit) {
	for _, awaited := range ws.byTask[u].awaited {
		if delete(ws.waiters[awaited], u); len(ws.waiters[awaited]) == 0 {
			delete(ws.waiters, awaited)
		}
	}
	delete(ws.byTask, u)
}

// waitRead records what a task waits for.
func (b *Board) waitRead(u Unit, a *Answer) {
	ws := &b.waits
	ws.forget(u)
	if !a.Compensates && a.CancelAt.IsZero() {
		return
	}
	ws.byTask[u] = functionWait{a.Awaited, a.Compensates, a.CancelAt}
	for _, awaited := range a.Awaited {
		if ws.waiters[awaited] == nil {
			ws.waiters[awaited] = make(map[Unit]bool)
		}
		ws.waiters[awaited][u] = true
		if r := b.units.get(Unit{Task: awaited}); r != nil && r.isFinal() { // It has ended since the read.
			b.hasMail[u] = true
		}
	}
}

// wakeWaiters reads the tasks that wait for a task that has finished or was removed.
func (b *Board) wakeWaiters(u Unit) {
	if waiters := b.waits.waiters[u.Task]; len(waiters) > 0 {
		b.MessagesSent(slices.SortedFunc(maps.Keys(waiters), Unit.compare))
	}
}

// mayCompensate reports whether a task's cancellation makes its function run again. A held task cannot run.
func (b *Board) mayCompensate(u Unit) bool {
	w := b.waits.byTask[u]
	return w.compensates && w.cancelAt.IsZero() && !b.directives.holds[u].held
}

// isCompensating reports whether a cancelled function has time left to compensate. If so, it requests a Tick for the
// end of that time.
func (b *Board) isCompensating(u Unit) bool {
	at := b.waits.byTask[u].cancelAt
	return !at.IsZero() && b.clock.waitUntil(b.clock.local(at))
}
