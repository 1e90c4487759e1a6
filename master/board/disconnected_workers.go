package board

import (
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/task"
)

// A unit with a disconnection tolerance stays assigned to a worker whose session has expired, and so keeps its
// limits. The wait starts when the master reads the assignment, and again in each term. A returning worker changes
// the assignment's version, so a move that is based on an earlier read fails.

// toleranceMargin is the time that a worker may need to kill a command after closing its own session.
const toleranceMargin = 2 * time.Second

// An absence is the wait for the worker of one assignment or share.
type absence struct {
	until   time.Time
	version int32 // of the znode when it was read
}

// toleranceOn returns the value for [task.Assignment].LostAfter.
func (c *class) toleranceOn(w *worker) task.Duration {
	if c.queue == nil {
		return 0
	}
	d := c.tolerance.In(&c.queue.Queue)
	if d > 0 && w.registered && !slices.Contains(w.reg.Knows, placement.ToleranceCapability) {
		return 0
	}
	return d
}

// noteTolerance starts the wait for a unit whose assignment or share was read, if the worker is disconnected.
func (w *worker) noteTolerance(u Unit, tolerance task.Duration, version int32) {
	if a, ok := w.assigned[u]; ok {
		a.lostAfter = tolerance
		w.assigned[u] = a
	}
	// The version falls if a cancellation has replaced the znode.
	if old, ok := w.absences[u]; tolerance <= 0 || w.alive || ok && version <= old.version {
		return
	}
	if w.absences == nil {
		w.absences = make(map[Unit]absence)
	}
	w.absences[u] = absence{w.table.clock.now.Add(time.Duration(tolerance) + toleranceMargin), version}
	w.changed()
}

// mayStillRun reports whether the unit's command may be running on a disconnected worker.
func (w *worker) mayStillRun(u Unit) bool {
	return !w.died && w.table.clock.now.Before(w.absences[u].until)
}

// Disconnected returns the number of assignments and shares that wait for their workers to reconnect.
func (b *Board) Disconnected() (n int) {
	for _, w := range b.workers.byName {
		for u := range w.absences {
			_, isAssigned := w.assigned[u]
			_, isShared := w.shares[u]
			n += count((isAssigned || isShared) && w.mayStillRun(u))
		}
	}
	return n
}
