package board

import (
	"container/heap"
	"maps"
	"slices"
)

// A suspended task is [delayed] until its deadline. Every read of such a task also checks its mailbox.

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
