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
func (w *worker) noteTolerance(u Unit, read task.Assignment, version int32) {
	if a, ok := w.assigned[u]; ok {
		a.lostAfter = read.LostAfter
		w.assigned[u] = a
	}
	tolerance := read.Tolerance()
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
	return !w.isKnownDead() && w.table.clock.now.Before(w.absences[u].until)
}

// isKnownDead reports whether the commands of a worker that is not alive have certainly ended.
func (w *worker) isKnownDead() bool { return w.died || w.declaredDead }

// WorkerDeclaredDead reports whether the record that [Board.WorkerDrained] has reported for the same zxid declares
// the worker dead. The declaration takes effect when the worker is not registered.
func (b *Board) WorkerDeclaredDead(name string, isDeclared bool, zxid int64) {
	if w := b.workers.byName[name]; w != nil && zxid >= w.drainZxid && w.declaredDead != isDeclared {
		w.declaredDead = isDeclared
		w.changed()
	}
}

// maxSilence is how long a silent worker gets no units. It exceeds the default session timeout, so a worker that is
// still registered afterwards is cut off only from the master, and can run tasks.
const maxSilence = 45 * time.Second

// WorkerSilent reports that a worker has stopped responding on its direct connection, or responds again.
func (b *Board) WorkerSilent(name string, isSilent bool) {
	w := b.workers.byName[name]
	if w == nil {
		return
	}
	w.silentUntil = time.Time{}
	if isSilent {
		w.silentUntil = b.clock.now.Add(maxSilence)
	}
	w.changed()
}

// AwaitsReturn reports whether a worker is gone, and has left units with a disconnection tolerance behind.
func (b *Board) AwaitsReturn(name string) bool {
	w := b.workers.byName[name]
	return w != nil && len(w.absences) > 0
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
