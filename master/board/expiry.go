package board

import (
	"container/heap"
	"slices"
	"time"

	"github.com/mwqueue/mw/task/array"
)

// A task can have a time after which it ends, see task.Spec.Expire. While a worker has it,
// the worker sees to that; else the master does.

const (
	// expiryAgain is when to look again at a unit that has not ended although its time is
	// over: its move may fail, the term may end, or its worker may die.
	expiryAgain = time.Second

	// expiryTidied is how many entries there are at least before outdated ones are removed.
	expiryTidied = 10_000
)

// expires notes when a unit ends. Its spec has been read for the first time.
func (b *Board) expires(u Unit, at time.Time) {
	if l := len(b.expiry); l >= expiryTidied && l >= 2*b.units.n { // a standby takes none off
		b.expiry = slices.DeleteFunc(b.expiry, func(e laterUnit) bool { return b.isOver(e.unit) })
		heap.Init(&b.expiry)
	}
	heap.Push(&b.expiry, laterUnit{at.UnixMilli() + 1, u})
}

// isOver reports that the unit has ended, or is gone.
func (b *Board) isOver(u Unit) bool {
	r := b.units.get(u)
	return r == nil || r.state == ended || r.state == deleted
}

// mayExpire is false while the moves for the last expired units are still to be made: these would be taken again
// and again for as long as the service takes no writes.
func (b *Board) mayExpire() bool { return b.leading && len(b.expired) == 0 }

// expire takes the units whose time is over. Each is looked at again until it has ended.
func (b *Board) expire() {
	if !b.mayExpire() {
		return
	}
	now := b.serviceNow()
	for len(b.expiry) > 0 && b.expiry[0].at <= now.UnixMilli() {
		u := heap.Pop(&b.expiry).(laterUnit).unit
		if b.isOver(u) {
			continue
		}
		switch b.units.get(u).state {
		case waiting, delayed, held, behind, spread:
			b.expired = append(b.expired, u)
		}
		heap.Push(&b.expiry, laterUnit{now.Add(expiryAgain).UnixMilli(), u})
	}
}

// endExpired ends the waiting units whose time is over.
func (p *planner) endExpired() {
	b := p.b
	for p.budget > 0 && len(b.expired) > 0 {
		u := b.expired[0]
		b.expired = b.expired[1:]
		if a := b.arrays[u.Task]; a != nil && !b.isOver(u) {
			if !a.expired { // another request would have it read again, and again
				a.expired = true
				a.request(ending{unit: allOf(u), letter: array.Expired})
			}
			continue
		}
		if r := b.units.get(u); r != nil && (r.state == waiting || r.state == delayed || r.state == held || r.state == behind) {
			p.add(Move{Kind: EndExpired, Unit: u})
		}
	}
}
