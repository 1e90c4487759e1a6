package board

import "slices"

// blockedClasses is the part of a [readySet] that holds the classes for which no worker has capacity. A blocked
// class costs nothing until a worker in one of its pools gains capacity, so many blocked classes do not slow
// down a class that can run.
type blockedClasses struct {
	blocked   indexedSet[*class]
	mayStarve indexedSet[*class] // the blocked classes that have an eligible worker
	pools     int                // the number of pools whose waiters include all blocked classes

	unblockChecks int // how often a blocked class was checked against a worker; read by tests
}

// block excludes a class from scheduling rounds because no worker can take its units. The infeasible
// parameter is true if no worker is even eligible.
func (s *readySet) block(c *class, infeasible bool) {
	if !c.blocked {
		c.blocked = true
		c.queue.blockedUnits += c.ready
		s.blocked.set(c, true)
		s.workers.pools.addWaiter(c)
	}
	s.setInfeasible(c, infeasible)
}

func (s *readySet) setInfeasible(c *class, infeasible bool) {
	c.infeasible = infeasible && c.blocked
	s.mayStarve.set(c, c.blocked && !infeasible)
}

// reactivate includes a blocked class in scheduling rounds again.
func (s *readySet) reactivate(c *class) {
	c.blocked = false
	c.queue.blockedUnits -= c.ready
	if c.ready > 0 {
		c.queue.waitedRound = s.classes.queues.round
	}
	s.blocked.set(c, false)
	s.setInfeasible(c, false)
	s.activate(c)
}

// unblock reactivates the blocked classes whose units may fit on a worker that has gained capacity. An
// infeasible class is checked only against newcomers.
func (s *readySet) unblock() {
	t := s.workers
	if s.pools != len(t.pools.all) {
		s.pools = len(t.pools.all)
		for _, c := range s.blocked.items {
			t.pools.addWaiter(c)
		}
	}
	for w := range t.drain(toUnblock) {
		if w.capacity.isOpen && len(w.pool.blocked) > 0 {
			w.pool.blocked = slices.DeleteFunc(w.pool.blocked, func(c poolWaiter) bool {
				if c.blocked && (w.isNewcomer || !c.infeasible) {
					s.unblockFor(c.class, &w.capacity)
				}
				c.pools.refs[c.ref].isWaiter = c.blocked
				return !c.blocked
			})
		}
		w.isNewcomer = false
	}
}

// unblockFor reactivates a blocked class if its units may fit on the worker.
func (s *readySet) unblockFor(c *class, w *capacity) {
	s.unblockChecks++
	switch mayFit := w.isAvailable() && w.left.Covers(c.demand.Needs); {
	case !mayFit && !c.infeasible, !w.canRun(c):
	case mayFit:
		s.reactivate(c)
	default:
		s.setInfeasible(c, false)
	}
}

// unblockAll reactivates all blocked classes.
func (s *readySet) unblockAll() {
	for n := s.blocked.len(); n > 0; n-- {
		s.reactivate(s.blocked.items[n-1])
	}
	s.pools = 0
}

// reconsiderBlocked reactivates all blocked classes after a change that can make any worker eligible.
func (b *Board) reconsiderBlocked() {
	t, h := &b.workers, &b.workers.health
	if t.mustUnblockAll || h.standingChanged && (h.matters || b.classes.hasExclusions) {
		b.ready.unblockAll()
	}
	t.mustUnblockAll, h.standingChanged, h.matters = false, false, h.restricted > 0
}

// dropFreedWaiters removes the classes that a compaction has freed.
func (s *readySet) dropFreedWaiters() {
	for _, c := range slices.Clone(s.blocked.items) {
		if c.queue == nil {
			s.blocked.set(c, false)
			s.mayStarve.set(c, false)
		}
	}
	for _, p := range s.workers.pools.all {
		p.blocked = slices.DeleteFunc(p.blocked, func(c poolWaiter) bool { return c.queue == nil })
	}
}
