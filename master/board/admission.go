package board

import (
	"slices"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
)

// admission is the table of the conditions that keep a waiting unit from a worker. Each row is a condition and its
// cause. The scheduler decides with these rows, and pending_causes.go reports them, so a new condition takes one row.
//
// The rows are grouped by what they examine, because the scheduler checks and caches each group separately.
var admission struct {
	// These groups apply to a class on all workers. Their results are never cached, so they hold every
	// condition that can change while the workers stay the same.
	settings rules[*class] // the class could not start even in an idle cluster
	limits   rules[*class] // cluster-wide limits
	turn     rules[*class] // the running units of the class's queue and owner

	// These groups apply to a worker, for all classes.
	membership rules[*worker]
	pause      rules[*worker]
	slots      rules[workerLoad] // the worker's free slots are withheld

	// These groups apply to a class on one worker.
	eligibility rules[classOnRegistration]
	health      rules[classOnWorker]
	fit         rules[classOnWorker] // the worker's free capacity
	claims      rules[classOnWorker] // other units' claims on that capacity

	// These groups apply to one unit on one worker.
	trial rules[unitOnWorker]
	array rules[unitOnWorker]
}

// The table is filled here, because some of its conditions use its other groups.
func init() {
	admission.settings = rules[*class]{
		{placement.Unsupported, func(c *class) bool { return len(c.unsupported) > 0 }},
		{placement.QueuePaused, func(c *class) bool { return c.queue.Paused }},
		{placement.ServerMemory, func(c *class) bool { return c.awaitsMemory }},
		{placement.QueueTimeout, (*class).exceedsMaxTimeout},
		{placement.OwnerQuota, func(c *class) bool { return !c.fitsEmptyQuota() }},
		{placement.ClusterLimit, func(c *class) bool { return c.keyed.isUnknown() }},
	}
	admission.limits = rules[*class]{
		{placement.ClusterLimit, func(c *class) bool { return !c.fitsLimits() }},
	}
	admission.turn = rules[*class]{
		{placement.QueueLimit, func(c *class) bool { return c.queue.isFull() || c.yieldsQueue() }},
		{placement.OwnerLimit, func(c *class) bool { return !c.usage.isOpen() || c.yieldsOwner() }},
		{placement.OwnerQuota, func(c *class) bool { return !c.fitsQuota() }},
	}

	admission.membership = rules[*worker]{
		{placement.NotRegistered, func(w *worker) bool { return !w.alive || !w.hasList || !w.registered }},
		{placement.Draining, func(w *worker) bool { return w.reg.Draining }},
		{placement.Unhealthy, func(w *worker) bool { return w.reg.Unhealthy != "" }},
	}
	admission.pause = rules[*worker]{
		{placement.WorkerPaused, func(w *worker) bool { return w.reg.Blocked || w.table.clock.now.Before(w.pausedUntil) }},
		{placement.Silent, func(w *worker) bool { return w.table.clock.now.Before(w.silentUntil) }},
	}
	admission.slots = rules[workerLoad]{
		{placement.RunsSuspect, func(l workerLoad) bool { return l.hasSuspect }},
		{placement.Emptying, func(l workerLoad) bool { return l.isEmptying }},
		{placement.UnknownLoad, func(l workerLoad) bool { return l.isIncomplete }},
	}

	admission.eligibility = rules[classOnRegistration]{
		{placement.Unsuitable, func(x classOnRegistration) bool {
			r := x.of.requirements()
			return !r.MetBy(x.reg)
		}},
		{placement.Unsuitable, func(x classOnRegistration) bool {
			return x.of.imposedTimeout() != 0 && !slices.Contains(x.reg.Knows, limits.PolicyCapability)
		}},
		{placement.StoreOutage, func(x classOnRegistration) bool { return placement.WaitsForStore(x.reg, x.of.requires) }},
		{placement.WorkerTimeLimit, func(x classOnRegistration) bool {
			return !x.reg.Deadline.IsZero() && !placement.HasTime(x.reg, x.of.timeLimit(), x.of.clock.now)
		}},
	}
	admission.health = rules[classOnWorker]{
		{placement.Unhealthy, func(x classOnWorker) bool { return !x.admits(x.of) }},
	}
	admission.fit = rules[classOnWorker]{
		{placement.OnlyChildren, func(x classOnWorker) bool { return !x.acceptsDepth(x.of) }},
		{placement.NoCapacity, func(x classOnWorker) bool { return x.of.demand.Exclusive && x.load > 0 }},
		{placement.NoCapacity, func(x classOnWorker) bool { return !x.covers(x.of) }},
	}
	admission.claims = rules[classOnWorker]{
		{placement.Preempting, func(x classOnWorker) bool { return x.owner.isClearing && x.of.queue.Preemptible }},
		{placement.Reserved, func(x classOnWorker) bool {
			return x.bindingReservation(x.of) != nil && (x.free <= 0 || !x.mayBackfill(x.of))
		}},
	}

	admission.trial = rules[unitOnWorker]{
		{placement.OnTrial, func(x unitOnWorker) bool { return x.isTrial(x.of) && !x.mayTry(x.of, x.hasFailed) }},
	}
	admission.array = rules[unitOnWorker]{
		{placement.ArrayWorkerLimit, func(x unitOnWorker) bool { return x.board.isAtWorkerLimit(x.unit, x.worker) }},
	}
}

// A rule is a row of the admission table.
type rule[T any] struct {
	cause   placement.Cause
	rejects func(T) bool
}

// A rules value is a group of the admission table.
type rules[T any] []rule[T]

// cause returns the cause of the first rule that rejects x, or "".
func (rs rules[T]) cause(x T) placement.Cause {
	for i := range rs {
		if rs[i].rejects(x) {
			return rs[i].cause
		}
	}
	return ""
}

// admit reports whether no rule rejects x.
func (rs rules[T]) admit(x T) bool { return rs.cause(x) == "" }

// A workerLoad holds the facts about a worker's units that [workerTable.capacityOf] has computed.
type workerLoad struct {
	hasSuspect   bool // the worker runs a suspect in isolation
	isEmptying   bool // the worker is being emptied for a suspect
	isIncomplete bool // the spec of some unit has yet to be read
}

type classOnRegistration struct {
	of  *class
	reg *task.Registration
}

type classOnWorker struct {
	*capacity
	of *class
}

type unitOnWorker struct {
	classOnWorker
	board     *Board
	unit      Unit
	hasFailed bool // the unit has failed on some worker
}

// mayStart reports whether another unit of the class may start, assuming that some worker has capacity.
func (c *class) mayStart() bool {
	return c.queue != nil && admission.turn.admit(c) && c.awaitsOnlyItsTurn()
}

// awaitsOnlyItsTurn is like mayStart, but ignores the running units of the class's queue and owner.
func (c *class) awaitsOnlyItsTurn() bool { return c.isPermitted() && admission.limits.admit(c) }

// isPermitted reports whether the settings of the class's queue and owner would let a unit start in an idle cluster.
func (c *class) isPermitted() bool { return admission.settings.admit(c) }

// acceptsUnits reports whether the worker can be assigned units, apart from short pauses.
func (w *worker) acceptsUnits() bool { return admission.membership.admit(w) }

// isEligible reports whether a worker meets the requirements of the class.
func (c *class) isEligible(w *task.Registration) bool {
	return admission.eligibility.admit(classOnRegistration{c, w})
}

// canRun reports whether the worker may run units of the class, regardless of its load.
func (c *capacity) canRun(of *class) bool {
	return of.isEligible(c.reg) && admission.health.admit(classOnWorker{c, of})
}

// fits reports whether a unit of the class fits into the worker's free capacity.
func (c *capacity) fits(of *class) bool { return admission.fit.admit(classOnWorker{c, of}) }

// hasRoom reports whether a unit of the class fits, and takes nothing that is kept for another unit.
func (c *capacity) hasRoom(of *class) bool {
	return c.fits(of) && admission.claims.admit(classOnWorker{c, of})
}

// arrayAdmits reports whether an array may have another range on the worker.
func (b *Board) arrayAdmits(u Unit, of *class, c *capacity) bool {
	return admission.array.admit(unitOnWorker{classOnWorker: classOnWorker{c, of}, board: b, unit: u})
}
