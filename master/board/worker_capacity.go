package board

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/task"
)

// A capacity describes what one worker can still be assigned. It is computed when the worker has changed,
// and reduced by each planned assignment.
type capacity struct {
	worker     string // same as owner.name
	owner      *worker
	table      *workerTable // nil if the worker's health is to be ignored
	reg        *task.Registration
	trial      bool           // the worker is restricted, but may get one unit as a trial
	free       int            // free slots
	prefetch   int            // units that may be assigned in excess of the slots
	load       int            // occupied slots, including prefetched units
	left       task.Amounts   // unclaimed resources
	hasSuspect bool           // the worker runs a suspect in isolation
	reserved   []*reservation // oldest first
	shared     placement.SharedGPUs
	slotsCause placement.Cause // why the worker's free slots are withheld, or ""

	isOpen       bool      // the worker accepts units and is not paused; otherwise it has no capacity
	unknownUsage bool      // the spec of one of its assignments has yet to be read
	isWithheld   bool      // see [workerTable.withholdPrefetch]
	computedAt   time.Time // when the prefetch field was computed
}

// closedCapacity returns the capacity of the worker if it accepts no units.
func (w *worker) closedCapacity() capacity {
	return capacity{worker: w.name, owner: w, table: w.table, reg: &w.reg}
}

// isAvailable reports whether the worker can be assigned any unit.
func (c *capacity) isAvailable() bool { return c.free > 0 || c.prefetch > 0 }

// take deducts one unit of the class, using free slots before prefetch capacity; see [capacity.reduced].
func (c *capacity) take(of *class) {
	slots := of.demand.Slots()
	if of.demand.Exclusive {
		slots, c.prefetch = max(slots, c.free), 0
	}
	c.load = max(0, c.load) + slots // the load is negative if the registration reports loans that have ended
	if c.free > 0 {
		c.free = max(0, c.free-slots)
	} else {
		c.prefetch--
	}
	if slots > 1 {
		c.prefetch = 0
	}
	if needs := of.demand.Needs; len(needs) > 0 {
		c.shared, c.left = c.shared.Take(c.left, needs, c.shared.BestFit(needs[task.MilliGPUs]))
	}
}

// covers reports whether the worker has the slots and resources for a unit of the class. Units that need
// resources are never prefetched, because they would hold the resources while waiting for a slot.
func (c *capacity) covers(of *class) bool {
	if len(of.demand.Needs) == 0 {
		return c.isAvailable()
	}
	return placement.Fits(of.demand, c.free, c.left)
}

// hasMoreThan reports whether c exceeds d in any respect, so that a unit that did not fit into d
// might fit into c.
func (c *capacity) hasMoreThan(d *capacity) bool {
	return c.free > d.free || c.prefetch > d.prefetch || c.trial && !d.trial || !d.left.Covers(c.left)
}

func (c *class) requirements() placement.Requirements {
	return placement.Requirements{
		Queue: c.queueName, Owner: c.ownerName, Demand: c.demand, Capabilities: c.requires,
		IsSealed: c.isSealed, IsArray: c.isArray, HoldsLimit: c.holdsLimit(),
	}
}

func (c *capacity) order() placementOrder {
	if c.free > 0 {
		return placementOrder{free: c.free, name: c.worker}
	}
	return placementOrder{prefetch: c.prefetch, name: c.worker}
}

// precedes reports whether c comes before d in [placementOrder].
func (c *capacity) precedes(d *capacity) bool {
	return c.owner.node.precedes(&d.owner.node.placementOrder)
}

// capacityOf computes a worker's capacity. A worker that is being emptied for a suspected poison task gets no
// free slots.
func (t *workerTable) capacityOf(w *worker) capacity {
	c := w.closedCapacity()
	c.unknownUsage = t.classes.hasUnreadAssigned() && t.sumUsage(w).incomplete
	if !w.acceptsUnits() || !admission.pause.admit(w) {
		return c
	}
	u := t.usageOf(w)
	c.isOpen, c.computedAt, c.shared = true, t.clock.now, u.Shared
	c.trial, c.load, c.left, c.hasSuspect = w.health.Trial, u.Slots, u.Left, t.hasSuspect(w)
	c.slotsCause = admission.slots.cause(workerLoad{c.hasSuspect, w.name == t.emptying, u.incomplete})
	if c.slotsCause != "" {
		return c
	}
	// Do not prefetch next to a multi-slot unit. The worker counts that unit as one slot,
	// and would start prefetched units in its other slots.
	if c.free = u.FreeSlots(&w.reg); !u.MultiSlot && w.mayPrefetch() {
		c.prefetch = c.prefetchAt(t.clock.now)
	}
	return c
}

// mayPrefetch reports whether the worker may be assigned more units than it has slots. A worker with lent
// slots may not, because the prefetched units could overtake children.
func (w *worker) mayPrefetch() bool { return !w.manual && w.reg.Lent == 0 && !w.table.noPrefetch }

// prefetchAt returns the prefetch capacity that the worker's completion rate allows.
func (c *capacity) prefetchAt(now time.Time) int {
	target := c.owner.rate.prefetch(now)
	n := max(0, target-max(0, c.load-c.reg.Slots))
	if n < target/prefetchBatches && c.free == 0 {
		return 0
	}
	return n
}

// decayPrefetch brings a worker's prefetch capacity up to date, and reports whether it has changed. The capacity
// of an unchanged worker only falls with time, so it is enough to update a worker when it is chosen.
func (t *workerTable) decayPrefetch(c *capacity) bool {
	if c.prefetch == 0 || c.computedAt.Equal(t.clock.now) {
		return false
	}
	before := c.prefetch
	c.prefetch, c.computedAt = min(before, c.prefetchAt(t.clock.now)), t.clock.now
	t.capacityChanged(c.owner)
	return c.prefetch < before
}

// reduced must be called after a round has reduced the capacity. The next round computes the capacity again.
func (c *capacity) reduced() {
	c.table.capacityChanged(c.owner)
	c.owner.changed()
}

// usage is the part of a worker that its units occupy.
type usage struct {
	placement.Usage
	incomplete bool // the spec of some unit has yet to be read
}

// usageOf returns a worker's usage, including commands that it is still stopping.
func (t *workerTable) usageOf(w *worker) usage {
	u := usage{Usage: placement.NewUsage(&w.reg, len(w.assigned))}
	if t.classes.hasNeeds || t.classes.hasUnreadAssigned() || len(w.reg.Parked) > 0 {
		u = t.sumUsage(w)
	}
	t.addShares(w, &u)
	u.AddStopping(t.slotsStopping(w))
	return u
}

// sumUsage adds up the demands of a worker's units, and caches the result.
func (t *workerTable) sumUsage(w *worker) usage {
	if w.usage != nil {
		return *w.usage
	}
	u := usage{Usage: placement.NewUsage(&w.reg, len(w.assigned))}
	allRead := true
	var withGPUShares []Unit
	u.Slots += len(w.reg.Parked) // the registration may list assignments that are gone
	for unit := range w.assigned {
		if w.isParked(unit) {
			u.Slots--
		} else if r := t.units.get(unit); r != nil {
			allRead = allRead && r.class != unread
			u.incomplete = u.incomplete || r.hasUnknownUsage()
			if d := &t.classes.of(r).demand; d.Needs[task.MilliGPUs] > 0 {
				withGPUShares = append(withGPUShares, unit)
			} else if len(d.Needs) > 0 {
				u.AddNeeds(*d)
			}
		}
	}
	slices.SortFunc(withGPUShares, func(u, v Unit) int { // shares that have a GPU come first
		return cmp.Or(cmp.Compare(w.assigned[v].gpu, w.assigned[u].gpu), u.compare(v))
	})
	for _, unit := range withGPUShares {
		if a := w.assigned[unit]; a.gpu == 0 && allRead {
			a.gpu = 1 + u.Shared.BestFit(t.units.classOf(unit).demand.Needs[task.MilliGPUs])
			w.assigned[unit] = a
		}
		w.addNeeds(&u.Usage, unit)
	}
	if allRead {
		w.usage = new(u)
	}
	return u
}

// addNeeds adds the demand of one of the worker's units. A GPU share stays on its GPU when other shares end.
func (w *worker) addNeeds(to *placement.Usage, u Unit) {
	if d, gpu := w.table.units.classOf(u).demand, w.assigned[u].gpu; gpu > 0 {
		to.AddNeedsOn(d, gpu-1)
	} else {
		to.AddNeeds(d)
	}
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
