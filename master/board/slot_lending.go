package board

import (
	"strings"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/task"
)

// A task that waits for other tasks lends its slots; see [task.Registration].Lent. Its process stays in
// memory, so two rules keep the number of such tasks low:
//
//   - While any worker lends a slot, each level of [task.Spec].Depth counts as a priority level. Trees of
//     tasks therefore run depth-first. Keys take turns only within one depth; see [readySet.shareTurns].
//   - A worker with many loans accepts the children of other tasks, but only one other task per handler; see
//     [placement.TakesOnlyChildren].

// anyLending reports whether a live worker has lent a slot.
func (t *workerTable) anyLending() bool { return t.totals.lending > 0 }

// acceptsDepth reports whether the worker's loans allow it to take a unit of the class.
func (c *capacity) acceptsDepth(of *class) bool {
	return of.depth > 0 || !placement.TakesOnlyChildren(c.reg) || c.owner.runsOnlyOtherHandlers(of)
}

// runsOnlyOtherHandlers reports whether the worker has units, none of which has the handler of the class. All commands
// count as one handler. The waiting parents of one handler therefore cannot stop the others.
func (w *worker) runsOnlyOtherHandlers(of *class) (hasUnits bool) {
	for u := range w.occupants {
		if other := w.table.units.classOf(u); other == nil || other.demand.Handler == of.demand.Handler {
			return false
		}
		hasUnits = true
	}
	return hasUnits
}

// noteParent records that an unfinished task, or one of its elements, has submitted a child.
func (t *workerTable) noteParent(parent task.ID) {
	id, _, _ := strings.Cut(string(parent), ".")
	seq, ok := task.ParseSeq(id)
	if !ok || t.parents[seq] || t.units.isFinal(Unit{Task: seq}) {
		return
	}
	t.parents[seq] = true
	t.unitChanged(Unit{Task: seq})
	for _, w := range t.rangesOf(seq) {
		w.changed()
	}
}

// fitsBesideParents reports whether a unit of the class would fit if the worker ran only the units with children.
func (w *worker) fitsBesideParents(of *class) bool {
	l, now := timeline{worker: w}, w.table.clock.elapsed()
	for u := range w.occupants {
		if w.table.parents[u.Task] {
			l.book(w.table.units.classOf(u), now)
		}
	}
	return w.capacity.acceptsDepth(of) && l.earliest(of, now) == now
}
