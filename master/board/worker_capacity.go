package board

import (
	"math"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/placement"
	"github.com/mwqueue/mw/task"
)

// A capacity describes what one worker can still be assigned in the current round.
type capacity struct {
	worker      string // same as owner.name
	owner       *worker
	table       *workerTable // nil if the worker's health is to be ignored
	reg         *task.Registration
	trial       bool         // the worker is restricted, but may get one unit as a trial
	free        int          // free slots
	prefetch    int          // units that may be assigned in excess of the slots
	load        int          // occupied slots, including prefetched units
	left        task.Amounts // unclaimed resources
	hasSuspect  bool         // the worker runs a suspect in isolation
	reserved    *class       // part of the worker is reserved for a unit of this class; may be nil
	assumeEmpty bool         // if true, capacity.hasRoom ignores the resources that are in use
}

// isAvailable reports whether the worker can be assigned any unit.
func (c *capacity) isAvailable() bool { return c.free > 0 || c.prefetch > 0 }

// take deducts one unit of the class, using free slots before prefetch capacity.
func (c *capacity) take(of *class) {
	slots := of.demand.Slots()
	if of.demand.Exclusive {
		slots, c.prefetch = max(slots, c.free), 0
	}
	c.load += slots
	if c.free > 0 {
		c.free = max(0, c.free-slots)
	} else {
		c.prefetch--
	}
	if slots > 1 {
		c.prefetch = 0
	}
	c.left = c.left.Less(of.demand.Needs)
}

// hasRoom reports whether a unit of the class fits. Units that need resources are never prefetched,
// because they would hold the resources while waiting for a slot.
func (c *capacity) hasRoom(of *class) bool {
	if of.depth == 0 && placement.TakesOnlyChildren(c.reg) {
		return false
	}
	if of.demand.Exclusive && c.load > 0 && !c.assumeEmpty {
		return false
	}
	if c.reserved != nil && c.reserved != of && !of.hasLowerUsage(c.reserved) {
		return c.hasRoomBeside(c.reserved.demand, of.demand)
	}
	if c.assumeEmpty || len(of.demand.Needs) == 0 {
		return c.isAvailable()
	}
	return placement.Fits(of.demand, c.free, c.left)
}

// hasRoomBeside reports whether the second demand fits on the worker while capacity for the first,
// reserved demand is kept free.
func (c *capacity) hasRoomBeside(reserved, other task.Demand) bool {
	if reserved.Exclusive || other.Exclusive {
		return false
	}
	slots := reserved.Slots()
	if !c.left.Covers(reserved.Needs) {
		slots-- // Reserve one slot less: the task that frees the missing resources will also free a slot.
	}
	return other.Slots() <= c.free-slots && c.left.Less(reserved.Needs).Covers(other.Needs)
}

// hasMoreThan reports whether c exceeds d in any respect, so that a unit that did not fit into d
// might fit into c.
func (c *capacity) hasMoreThan(d *capacity) bool {
	return c.free > d.free || c.prefetch > d.prefetch || c.reserved != d.reserved || c.trial && !d.trial || !d.left.Covers(c.left)
}

// canRun reports whether the worker may run units of the class, regardless of its load.
func (c *capacity) canRun(of *class) bool { return of.isEligible(c.reg) && c.admits(of) }

// isEligible reports whether a worker meets the requirements of the class.
func (c *class) isEligible(w *task.Registration) bool {
	r := c.requirements()
	return r.MetBy(w) && (c.timeout == 0 || placement.HasTime(w, c.timeout, c.clock.now))
}

func (c *class) requirements() placement.Requirements {
	return placement.Requirements{Queue: c.queueName, Owner: c.ownerName, Demand: c.demand, Capabilities: c.requires, IsArray: c.isArray, HoldsLimit: c.holdsLimit()}
}

// anyCanRun reports whether units of the class may start and some worker is eligible for them. If
// there are no workers, it reports whether the class requires no capabilities, on the assumption
// that the first worker to join can run such a class.
func anyCanRun(all []capacity, of *class) bool {
	if len(all) == 0 {
		return len(of.requires) == 0
	}
	return of.mayStart() && slices.ContainsFunc(all, func(c capacity) bool { return c.canRun(of) })
}

// isBetter ranks workers by free slots, or by prefetch capacity if neither has a free slot.
func (c *capacity) isBetter(d *capacity) bool {
	if c.free > 0 || d.free > 0 {
		return c.free > d.free
	}
	return c.prefetch > d.prefetch
}

// choose returns the index of the best worker for a unit of the class, or -1 if no worker can take
// it. The lower index wins a tie. If the avoid function returns true for a worker, that worker is
// chosen only as a last resort.
func choose(all []capacity, of *class, avoid func(worker string) bool) int {
	best, avoided := -1, -1
	if !of.mayStart() {
		return -1
	}
	for i := range all {
		c := &all[i]
		if best >= 0 && !c.isBetter(&all[best]) { // the cheapest check comes first
			continue
		}
		if !c.hasRoom(of) || !c.canRun(of) {
			continue
		}
		slot := &best
		if avoid != nil && avoid(c.worker) {
			slot = &avoided
		}
		if *slot < 0 || c.isBetter(&all[*slot]) {
			*slot = i
		}
	}
	if best < 0 {
		return avoided
	}
	return best
}

// capacities returns the capacity of every worker that accepts units, sorted by name. The emptying
// parameter names the worker that is being emptied for a suspected poison task; that worker gets no
// free slots. The next call reuses the returned slice, unless the slice is passed to
// saveCapacities.
func (t *workerTable) capacities(emptying string) []capacity {
	all := t.spareCapacities[:0]
	for _, w := range t.sorted() {
		if !w.acceptsUnits() || t.clock.waitUntil(w.pausedUntil) {
			continue
		}
		u := t.usageOf(w)
		c := capacity{worker: w.name, owner: w, table: t, reg: &w.reg, trial: w.health.Trial, load: u.Slots, left: u.Left, hasSuspect: t.hasSuspect(w)}
		if !c.hasSuspect && w.name != emptying && !u.incomplete {
			prefetched, target := max(0, c.load-w.reg.Slots), 0
			// Do not prefetch next to a multi-slot unit. The worker counts that unit as one slot,
			// and would start prefetched units in its other slots.
			// A worker with lent slots gets no prefetched units either, because they could overtake children.
			if !w.manual && !u.MultiSlot && w.reg.Lent == 0 {
				target = w.rate.prefetch(t.clock.now)
			}
			c.free, c.prefetch = u.FreeSlots(&w.reg), max(0, target-prefetched)
			if c.prefetch < target/prefetchBatches && c.free == 0 {
				c.prefetch = 0
			}
		}
		all = append(all, c)
	}
	t.spareCapacities = all
	return all
}

// saveCapacities stores the capacities that remain after a round in worker.lastCapacity.
func (t *workerTable) saveCapacities(all []capacity) {
	for _, w := range t.sorted() {
		w.lastCapacity = nil
	}
	for i := range all {
		all[i].owner.lastCapacity = &all[i]
	}
	// Swap the buffers. The old one can be reused, because no worker's lastCapacity points into it.
	t.savedCapacities, t.spareCapacities = all, t.savedCapacities
}

// usage is the part of a worker that its units occupy.
type usage struct {
	placement.Usage
	incomplete bool // the spec of some unit has yet to be read
}

// usageOf returns a worker's usage, including commands that it is still stopping.
func (t *workerTable) usageOf(w *worker) usage {
	u := usage{Usage: placement.NewUsage(&w.reg, len(w.assigned))}
	if t.classes.hasNeeds || t.classes.hasUnreadAssigned() {
		u = t.sumUsage(w)
	}
	t.addShares(w, &u)
	u.AddStopping(t.slotsStopping(w))
	return u
}

// sumUsage adds up the demands of a worker's units, and caches the result.
func (t *workerTable) sumUsage(w *worker) usage {
	if w.usage != nil && w.usageVersion == t.classes.usageVersion {
		return *w.usage
	}
	u := usage{Usage: placement.NewUsage(&w.reg, len(w.assigned))}
	allRead := true
	for unit := range w.assigned {
		if r := t.units.get(unit); r != nil {
			allRead = allRead && r.class != unread
			u.incomplete = u.incomplete || r.hasUnknownUsage()
			u.AddNeeds(t.classes.of(r).demand)
		}
	}
	if w.usage, w.usageVersion = nil, t.classes.usageVersion; allRead {
		w.usage = &u
	}
	return u
}

// Prefetching assigns units in excess of a worker's slots, so that a slot does not sit idle for a round
// trip after each very short task.
const (
	prefetchWindow  = 100 * time.Millisecond // a worker prefetches what it is expected to complete in this time
	maxPrefetch     = 2000                   // units per worker
	prefetchBatches = 4                      // a busy worker is refilled only when it lacks at least 1/prefetchBatches of its prefetch target
	rateDecay       = 250 * time.Millisecond // time constant of the completion rate
	maxRaisedRate   = 100_000                // raiseRate does not exceed this many completions per second
)

// A rate is an exponential moving average of completions per second.
type rate struct {
	value   float64 // the rate at the time in the updated field
	updated time.Time
}

// add counts one completion.
func (r *rate) add(now time.Time) {
	r.value = r.at(now) + 1/rateDecay.Seconds()
	r.updated = now
}

// at returns the rate at the given time. Without completions, it decays to zero.
func (r *rate) at(now time.Time) float64 {
	age := now.Sub(r.updated).Seconds()
	return r.value * math.Exp(-max(0, age)/rateDecay.Seconds())
}

// prefetch returns the expected number of completions within prefetchWindow.
func (r *rate) prefetch(now time.Time) int {
	if now.Sub(r.updated) > time.Minute { // fast path for an idle worker; in a large cluster, most workers are idle
		return 0
	}
	return int(min(r.at(now)*prefetchWindow.Seconds(), maxPrefetch))
}

// raiseRate doubles the prefetch rate of a worker that has run out of work. The gone parameter is
// the number of units that disappeared in the worker's latest listing, and the left parameter is
// the number that remain.
//
// A worker cannot complete more units than it is assigned, so its completion rate alone never
// reveals spare capacity. If the worker has finished most of its units and has a free slot while
// other units are waiting, then the master is the bottleneck. The doubling stops once the worker
// stays busy between two listings.
func (t *workerTable) raiseRate(w *worker, gone, left int) {
	if t.units.count[waiting] == 0 {
		return
	}
	now := t.clock.now
	if n := w.rate.prefetch(now); n > 0 && gone >= w.reg.Slots+n/2 && left < w.reg.Slots {
		current := w.rate.at(now)
		w.rate = rate{value: max(current, min(2*current, maxRaisedRate)), updated: now}
	}
}
