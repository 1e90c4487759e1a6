// Package placement holds the rules that decide whether a task can be placed on a worker:
// eligibility, free capacity, and the isolation of suspected poison tasks.
//
// The scheduler (master/board) applies the rules to assign tasks. The client (submit) applies
// the same rules to explain why a task is pending. The package does no I/O and keeps no state.
// Rules that depend on the scheduler's history, such as prefetching, reservations and fair
// share, belong to the scheduler.
package placement

import (
	"slices"

	"github.com/mwqueue/mw/task"
)

// Requirements are the conditions that a worker must meet to run a task, regardless of its load.
type Requirements struct {
	Queue        string      // the worker must serve this queue
	Owner        string      // the worker must serve this owner
	Demand       task.Demand // handler, labels and resources, excluding cluster-wide limits
	Capabilities []string    // the Requires field of the task's spec
	IsSealed     bool        // the spec has a seal, which verifies the owner
	IsArray      bool        // the task is a job array
	HoldsLimit   bool        // the task holds part of a concurrency limit while it runs
}

// MetBy reports whether the worker is eligible: it can run the task once it has free capacity.
func (r *Requirements) MetBy(w *task.Registration) bool {
	if !w.Serves(r.Queue) || !ServesOwner(w, r.Owner) || r.IsBoundToOther(w) || !r.Demand.MetBy(w) || r.HoldsLimit && !w.HonoursLimits() {
		return false
	}
	supported := w.Understands()
	if r.IsArray && !slices.Contains(supported, task.WordArray) {
		return false
	}
	return !slices.ContainsFunc(r.Capabilities, func(c string) bool { return !slices.Contains(supported, c) })
}

// ServesOwner reports whether the worker may receive the owner's tasks.
func ServesOwner(w *task.Registration, owner string) bool {
	return len(w.Owners) == 0 || slices.Contains(w.Owners, owner)
}

// Usage is the part of a worker's capacity that its tasks occupy.
type Usage struct {
	Slots     int          // occupied slots; may exceed the worker's slots because of prefetching
	Left      task.Amounts // unclaimed resources; read-only, because it may alias the worker's Offers map
	MultiSlot bool         // at least one task occupies several slots
	Exclusive bool         // an exclusive task occupies all slots
	Shared    SharedGPUs
}

// NewUsage returns the usage of a worker with n assigned tasks, counting one slot for each.
// Call [Usage.AddNeeds] for every task that may need more. Lent slots do not count as occupied.
func NewUsage(w *task.Registration, n int) Usage {
	return Usage{Slots: n - max(0, w.Lent), Left: w.Offers}
}

// maxLoansPerSlot is the number of waiting tasks per slot at which a worker stops accepting new parents.
const maxLoansPerSlot = 16

// TakesOnlyChildren reports whether a worker has lent so many slots that it accepts only tasks that other
// tasks have submitted.
func TakesOnlyChildren(w *task.Registration) bool {
	return w.Lent-len(w.Parked) >= maxLoansPerSlot*max(1, w.Slots)
}

// AddNeeds accounts for the resources of an assigned task, and for its slots beyond the first.
func (u *Usage) AddNeeds(d task.Demand) { u.AddNeedsOn(d, u.Shared.BestFit(d.Needs[task.MilliGPUs])) }

// AddNeedsOn is like AddNeeds, but puts a GPU share on the given entry of u.Shared.
func (u *Usage) AddNeedsOn(d task.Demand, gpu int) {
	if len(d.Needs) > 0 {
		u.Slots += d.Slots() - 1
		u.MultiSlot = u.MultiSlot || d.Slots() > 1 || d.Exclusive
		u.Exclusive = u.Exclusive || d.Exclusive
		u.Shared, u.Left = u.Shared.Take(u.Left, d.Needs, gpu)
	}
}

// AddStopping accounts for n commands that have lost their assignment but have not exited yet.
// Each occupies a slot. Their resource needs are unknown, so all resources count as claimed.
func (u *Usage) AddStopping(n int) {
	if n > 0 {
		u.Slots, u.Left = u.Slots+n, nil
	}
}

// FreeSlots returns the number of the worker's slots that are not occupied.
func (u Usage) FreeSlots(w *task.Registration) int {
	if u.Exclusive {
		return 0
	}
	return max(0, w.Slots-max(0, u.Slots))
}

// Fits reports whether a task with demand d can start in the given free slots and resources.
func Fits(d task.Demand, freeSlots int, left task.Amounts) bool {
	return d.Slots() <= freeSlots && left.Covers(d.Needs)
}

// Shortfall returns the parts of demand d that exceed the given free slots and resources. Slots are
// listed as [task.CPUs]. The result is empty if and only if [Fits] is true.
func Shortfall(d task.Demand, freeSlots int, left task.Amounts) task.Amounts {
	short := make(task.Amounts)
	if d.Slots() > freeSlots {
		short[task.CPUs] = int64(d.Slots())
	}
	for name, n := range d.Needs {
		if !left.Covers(task.Amounts{name: n}) {
			short[name] = n
		}
	}
	return short
}

// IsSuspect reports whether a task is a suspected poison task, given the number of workers that
// died while running it. A suspect runs in isolation: it starts only on an idle worker (see
// [CanIsolate]), and that worker receives no other task while it has the suspect.
func IsSuspect(deaths int) bool { return deaths >= task.SuspectLost }

// CanIsolate reports whether a worker with the given number of occupied slots can run a suspected
// poison task in isolation.
func CanIsolate(occupiedSlots int) bool { return occupiedSlots <= 0 }

// MaxIsolated returns how many of the available workers may run suspected poison tasks at the same
// time. Half of the workers stay available for other tasks, unless there is only one worker.
func MaxIsolated(workers int) int { return max(1, workers/2) }

// QueueIsFull reports whether a queue with the given number of assigned tasks has reached its
// concurrency limit. A limit of 0 means unlimited.
func QueueIsFull(limit, assigned int) bool { return limit > 0 && assigned >= limit }
