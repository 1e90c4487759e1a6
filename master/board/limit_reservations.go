package board

import (
	"cmp"
	"slices"
	"time"
)

// A limitReservation reserves part of a limit for the next unit, so that smaller units cannot starve that unit.
type limitReservation struct {
	class *class // the unit's class; nil if nothing is reserved
	n     int64
	unit  Unit

	// Units that end before start may use the reserved amount. The start never moves to a later time.
	start       time.Duration
	estimatedAt time.Duration
	isStalled   bool // see stalled_reservations.go
}

// updateLimitReservations reserves part of each limit for the first unit, in scheduling order, that
// smaller units could starve. Classes that come before that unit are allowed to use the reserved
// amount.
//
// A unit gets a reservation when it is starving. A unit with a key gets one as soon as it lacks a part of a rate
// limit, because smaller units of other keys would otherwise take its turn. That does not apply to a concurrency limit,
// whose reserved part would stay idle until its other users have finished.
func (b *Board) updateLimitReservations() {
	t, ready := &b.limits, &b.ready
	var claimants []candidate
	for _, l := range t.claimed.items {
		l.holder = candidate{}
	}
	for _, c := range t.claimants.items {
		if c.ready == 0 || len(c.unsupported) > 0 {
			continue
		}
		for _, q := range []*readyQueue{&c.waiting, &c.suspects} {
			if ready.trim(q) {
				claimants = append(claimants, ready.candidate(c, q))
			}
		}
	}
	for _, c := range claimants {
		isStarving := ready.units.isStarving(c.units.first())
		mayLoseTurn := c.units.previews != nil && !c.blocked && slices.ContainsFunc(c.claims, claim.lacksPartOfRate)
		if !isStarving && !mayLoseTurn || !ready.needsLimitReservation(c) {
			continue
		}
		for _, k := range c.claims {
			if (isStarving || k.lacksPartOfRate()) && (k.holder.class == nil || ready.claimsFirst(c, k.holder)) {
				k.holder = c
			}
		}
	}
	for _, l := range t.claimed.items {
		if l.holder.class != nil {
			l.reserveFor(l.holder, b.units.amounts(l.holder.units.first()))
		} else {
			l.reserved = limitReservation{}
		}
	}
	for _, c := range claimants {
		for i := range c.claims {
			c.claims[i].outranks = false
		}
	}
	for _, c := range claimants { // A class appears twice if it has both ordinary waiting units and waiting suspects.
		for i, k := range c.claims {
			c.claims[i].outranks = k.outranks || k.reserved.class != nil && (ready.claimsFirst(c, k.holder) || b.mayBackfillLimit(k.limit, c.class))
		}
	}
}

// protectNextTurn updates the reservations after a keyed unit of the class was assigned, if the rest of a limit may
// suffice for a small unit, but not for the unit whose turn it is.
func (b *Board) protectNextTurn(of *class) {
	if of.isKeyed() && slices.ContainsFunc(of.claims, func(k claim) bool { return 0 < k.left && k.left < k.largest }) {
		b.updateLimitReservations()
	}
}

// lacksPartOfRate reports whether the claim does not fit into a rate limit, although a smaller claim could fit earlier.
func (k claim) lacksPartOfRate() bool { return k.Starts > 0 && k.n > 1 && k.n > k.left }

// needsLimitReservation reports whether smaller units could starve the class. That requires two
// things. The class needs several resources, or more than one of a single resource. It could also
// run if enough of its limits were available. An overdue class needs a reservation in any case.
func (s *readySet) needsLimitReservation(c candidate) bool {
	needsOne := c.claims[0].n <= 1 && len(c.fullDemand.Needs)+len(c.fullDemand.On) == 1
	amounts := s.units.amounts(c.units.first())
	exceedsLimit := func(k claim) bool { return amounts.of(k.name, k.inClass) > k.total() }
	hasTurn := !needsOne && c.queue.isOpen() && c.usage.isOpen() && c.fitsQuota()
	if !hasTurn && !s.isOverdue(c) || !c.isPermitted() || slices.ContainsFunc(c.claims, exceedsLimit) {
		return false
	}
	return s.workers.hasCapable(c.class) && (!c.isMultiNode() || s.workers.hasEnoughNodes(c.class))
}

// claimsFirst orders the units that compete for a limit. An overdue unit does not depend on fair share.
func (s *readySet) claimsFirst(c, d candidate) bool {
	switch cOverdue, dOverdue := s.isOverdue(c), s.isOverdue(d); {
	case c.usage == d.usage, cOverdue && dOverdue:
		return s.startsBefore(c, d)
	case cOverdue || dOverdue:
		return cOverdue
	}
	return c.precedes(d)
}

// reserveFor starts or continues the reservation for the candidate's first unit.
func (l *limit) reserveFor(c candidate, as unitAmounts) {
	if u := c.units.first(); l.reserved.class != c.class || l.reserved.unit != u {
		l.reserved = limitReservation{class: c.class, unit: u, start: never}
	}
	l.reserved.n = as.of(l.name, c.claimOn(l))
}

// claimOn returns the amount of a limit that one unit of the class takes, apart from its [unitAmounts].
func (c *class) claimOn(l *limit) int64 { return c.fullDemand.Needs[l.name] }

// mayBackfillLimit reports whether a unit of the class returns its part of a limit before the reserved unit needs it.
func (b *Board) mayBackfillLimit(l *limit, of *class) bool {
	r, now := &l.reserved, b.clock.elapsed()
	end := of.endAfter(now)
	if l.Starts > 0 {
		end = now + time.Duration(l.Per)
	}
	awaitsWindow := r.class.isKeyed() && l.Starts > 0 && l.left < r.n
	if of.depth > 0 && b.workers.anyLending() && !awaitsWindow { // the reserved unit may be waiting for the child's parent
		return true
	}
	if of == r.class {
		return false
	}
	validity := classScanInterval
	if end == never { // only a stall admits the class
		validity = reserveAfter
	}
	if b.clock.hasPassed(r.estimatedAt, validity) && b.ready.trim(&r.class.waiting) {
		b.estimateLimitStart(l)
	}
	b.awaitStall(r.unit)
	return r.isStalled || r.start != never && end <= r.start
}

// estimateLimitStart updates the time at which a limit's reserved unit can start.
func (b *Board) estimateLimitStart(l *limit) {
	r, now := &l.reserved, b.clock.elapsed()
	workers, e := b.bestWorkers(r.class, func(*capacity) bool { return true })
	start, isStalled := e.start, false
	if e.isGuess {
		start, isStalled = now, r.class.isStalledOn(workers, now)
	}
	if l.Starts == 0 {
		users := b.workers.bookingsAt(l, nil)
		start, isStalled = max(start, l.freeAt(users)), isStalled || b.workers.isStalledAtLimit(l, users)
	}
	r.start, r.estimatedAt, r.isStalled = min(r.start, start), now, isStalled
}

// bookingsAt returns the assigned units that hold a part of a concurrency limit, latest end first. The
// ends parameter overrides the ends of some units.
func (t *workerTable) bookingsAt(l *limit, ends map[Unit]time.Duration) (users []booking) {
	for u, holders := range t.holders {
		if t.units.classOf(u).claimOn(l) > 0 {
			b := t.bookingOf(holders[0], u)
			b.to = cmp.Or(ends[u], b.to)
			users = append(users, b)
		}
	}
	slices.SortFunc(users, func(u, v booking) int { return cmp.Compare(v.to, u.to) })
	return users
}

// freeAt returns the time by which the users have left the reserved amount free, or 0 if it is free.
func (l *limit) freeAt(users []booking) time.Duration {
	n := l.reserved.n
	for _, u := range users {
		if n += u.class.claimOn(l); n > l.Most {
			return u.to
		}
	}
	return 0
}
