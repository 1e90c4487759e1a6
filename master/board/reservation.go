package board

import (
	"time"

	"github.com/mwqueue/mw/task"
)

// A reservation sets aside part of one worker for the oldest unit whose resource requirements have not
// fit anywhere for reserveAfter. Otherwise smaller units would take every slot or resource that becomes
// free, and starve it. Other units may use the rest of that worker.
//
// The reserved part is idle until the worker's running tasks finish, which may take long. A reservation
// therefore times out. Nothing is reserved for the same duration, and the next timeout is twice as long.
type reservation struct {
	class       *class // the unit's class; nil if nothing is reserved
	worker      string
	since       time.Time
	timeout     time.Duration // 0 means reserveAfter
	pausedUntil time.Time
}

const (
	reserveAfter      = time.Minute    // how long a unit waits before it gets a reservation
	reserveRecheck    = time.Second    // interval between searches for a starving unit
	maxReserveTimeout = 24 * time.Hour // caps the doubling timeouts of reservations and of emptying a worker
)

// update starts, continues or ends the reservation, and marks it in the reserved worker's capacity.
// The worker named by emptying is never reserved.
func (r *reservation) update(clock *clock, ready *readySet, workers []capacity, emptying string) {
	if clock.waitUntil(r.pausedUntil) {
		return
	}
	if r.class == nil || !r.class.mayStart() || !ready.isStarving(r.class) {
		oldest, anyBlocked := ready.oldestStarving()
		if *r = (reservation{class: oldest, timeout: r.timeout}); oldest == nil {
			*r = reservation{}
			if anyBlocked {
				r.pausedUntil = clock.now.Add(reserveRecheck)
				clock.wakeAt(r.pausedUntil)
			}
			return
		}
	}
	c := r.closestFit(workers, emptying)
	if c == nil { // all eligible workers are unavailable
		return
	}
	if c.worker != r.worker {
		r.worker, r.since = c.worker, clock.now
	}
	r.timeout = max(r.timeout, reserveAfter)
	if clock.waitUntil(r.since.Add(r.timeout)) {
		c.reserved = r.class
		return
	}
	*r = reservation{timeout: min(2*r.timeout, maxReserveTimeout), pausedUntil: clock.now.Add(clock.now.Sub(r.since))}
	clock.wakeAt(r.pausedUntil)
}

// oldestStarving returns the class that should get the reservation, or nil. anyBlocked reports whether
// some blocked class may qualify later.
func (s *readySet) oldestStarving() (oldest *class, anyBlocked bool) {
	var first candidate
	for _, c := range s.blocked {
		if c.infeasible || len(c.demand.Needs) == 0 || !c.mayStart() || !s.trim(&c.waiting) {
			continue
		}
		anyBlocked = true
		if next := s.candidate(c, &c.waiting); s.isStarving(c) && (first.class == nil || next.before(first)) {
			first = next
		}
	}
	return first.class, anyBlocked
}

// isStarving reports whether the oldest unit of the class has waited for reserveAfter.
func (s *readySet) isStarving(c *class) bool {
	return s.trim(&c.waiting) && s.units.isStarving(c.waiting.first())
}

// closestFit returns the eligible worker with the smallest deficit for the reserved class, or nil. The
// worker that is already reserved takes precedence.
func (r *reservation) closestFit(workers []capacity, emptying string) (best *capacity) {
	least := 0.
	for i := range workers {
		c := &workers[i]
		if c.hasSuspect || c.worker == emptying || !c.canRun(r.class) {
			continue
		}
		if c.worker == r.worker {
			return c
		}
		if deficit := c.deficit(r.class); best == nil || deficit < least {
			best, least = c, deficit
		}
	}
	return best
}

// deficit returns the largest fraction of any one of the class's requirements that is not free.
func (c *capacity) deficit(of *class) float64 {
	fraction := func(need, free int64) float64 { return float64(need-free) / float64(need) }
	most := fraction(int64(of.demand.Slots()), int64(c.free))
	for name, n := range of.demand.Needs {
		if name != task.CPUs && n > 0 {
			most = max(most, fraction(n, c.left[name]))
		}
	}
	return most
}

// blocker returns the reservation's unit and worker if a unit of class of would fit on that worker
// without the reservation. Otherwise the worker is "".
func (r *reservation) blocker(of *class, ready *readySet, workers *workerTable) (unit Unit, worker string) {
	if r.class == nil || of == r.class || !ready.isStarving(r.class) {
		return Unit{}, ""
	}
	w := workers.byName[r.worker]
	if w == nil || w.lastCapacity == nil || w.lastCapacity.reserved != r.class {
		return Unit{}, ""
	}
	c := *w.lastCapacity
	if c.reserved = nil; !c.canRun(of) || !c.hasRoom(of) {
		return Unit{}, ""
	}
	return r.class.waiting.first(), w.name
}
