package board

import (
	"slices"
	"time"

	"github.com/mwqueue/mw/task"
)

// A unit without a time limit may never end. A reservation that waits for such a unit would keep capacity idle
// forever, and starve the smaller units. While the reserved unit cannot start because of units that seem endless,
// its reservation is stalled: it keeps its turn, but admits the units that backfill cannot admit.
//
// The reserved unit does not starve either. If no unit runs for longer than D, a unit that starts after the reserved
// unit has waited for D never seems endless.

// stallAfter is how long a unit waits for units that were already running, before they seem endless.
const stallAfter = 2 * reserveAfter

// seemsEndless reports whether a running unit has no time limit, and has been in the way of the class's first unit
// for stallAfter longer than that unit had waited before.
func (t *workerTable) seemsEndless(b booking, to *class) bool {
	waited := t.units.waited(to.waiting.first())
	inTheWay := min(waited, t.clock.elapsed()-b.from)
	return b.to == never && inTheWay >= waited-inTheWay+stallAfter
}

// awaitStall requests a later round, in which the unit's reservation may have stalled.
func (b *Board) awaitStall(reserved Unit) {
	b.clock.wakeAt(b.clock.now.Add(max(reserveAfter, b.units.waited(reserved)/8)))
}

// isStalledOn reports whether endless units keep the first unit of the class from one of the workers.
func (c *class) isStalledOn(workers []*worker, now time.Duration) bool {
	return slices.ContainsFunc(workers, func(w *worker) bool {
		endless := w.runningTimelineFor(c)
		endless.bookings = slices.DeleteFunc(endless.bookings, func(b booking) bool { return !w.table.seemsEndless(b, c) })
		return endless.earliest(c, now) == never
	})
}

// isStalledAtLimit reports whether endless units leave too little of a concurrency limit for its reserved unit.
func (t *workerTable) isStalledAtLimit(l *limit, users []booking) bool {
	needed := l.reserved.n
	for _, b := range users {
		if t.seemsEndless(b, l.reserved.class) {
			needed += b.class.claimOn(l)
		}
	}
	return needed > l.Most
}

// isStalledAtQuota reports whether endless units leave too little of the owner's quota for the class's first unit.
func (t *workerTable) isStalledAtQuota(of *class, users []booking) bool {
	var needed footprint
	needed.add(of.footprint, 1)
	for _, b := range users {
		if t.seemsEndless(b, of) {
			needed.add(b.class.footprint, 1)
		}
	}
	return needed.exceeds(of.usage.owner.quota)
}

func (f *footprint) exceeds(quota task.Amounts) bool {
	for name, most := range quota {
		if f.get(name) > most {
			return true
		}
	}
	return false
}

// bookingsByOwner returns the assigned units of the owners who have a quota.
func (t *workerTable) bookingsByOwner() map[*taskOwner][]booking {
	all := make(map[*taskOwner][]booking)
	for u, holders := range t.holders {
		if o := t.units.classOf(u).usage.owner; len(o.quota) > 0 {
			all[o] = append(all[o], t.bookingOf(holders[0], u))
		}
	}
	return all
}
