package board

import (
	"time"

	"github.com/mwqueue/mw/task"
)

// An assignment is the scheduler's view of one unit on one worker.
type assignment struct {
	listing    uint32 // sequence number of the last listing that contained the assignment
	since      uint32 // sequence number of the last listing before the assignment entered its stage
	stage      stage
	prefetched bool  // assigned in excess of the worker's slots
	cancelled  bool  // the worker has been ordered to stop the unit
	isGone     bool  // a read has not found the znode, but no listing has shown that yet
	zxid       int64 // the creation zxid; 0 if unknown

	began     time.Duration // clock.elapsed at its creation
	imposed   task.Duration // see [task.Assignment].Timeout
	lostAfter task.Duration // see [task.Assignment].LostAfter; 0 until the assignment is created or read
	gpu       int           // for a GPU share, 1 plus its index in [placement.SharedGPUs]; 0 until one is chosen
}

// A stage tracks how far an assignment has been confirmed.
//
//	creating ─► created ─► listed ─► gone
//	               └► missing ─┘
type stage uint8

const (
	creating stage = iota // the move is in flight
	created               // the move succeeded, but no listing has contained the assignment yet
	listed                // a listing has contained the assignment
	missing               // a later listing omitted the assignment, so it is being read
)

// An assignmentKey identifies the assignment of a unit to a worker.
type assignmentKey struct {
	unit   Unit
	worker string
}

// beginAssignment counts a unit against a worker while the move that assigns it is in flight.
func (t *workerTable) beginAssignment(name string, u Unit, imposed task.Duration) {
	w := t.get(name)
	if _, ok := w.assigned[u]; !ok {
		t.countAssigned(w, u, t.units.get(u), 1)
	}
	w.assigned[u] = assignment{
		began: t.clock.elapsed(), imposed: imposed,
		since: w.listing, stage: creating, prefetched: len(w.assigned)+t.slotsStopping(w) >= w.reg.Slots+w.reg.Lent,
	}
}

// isMissing reports whether the question is about an assignment whose stage is [missing].
func (t *workerTable) isMissing(q Question) bool {
	w := t.byName[q.Worker]
	return w != nil && w.assigned[q.Unit].stage == missing
}

// assignmentFound handles a listed assignment that this board did not create.
func (b *Board) assignmentFound(w *worker, u Unit) {
	r := b.units.get(u)
	if r == nil {
		r = b.add(u)
	}
	r.holders++
	b.workers.countAssigned(w, u, r, 1)
	b.keys.hold(u, b.units.key(u))
	w.seenAlive = true // a worker that has an assignment must have been alive once
	if r.isPending() || r.state == unresolved || r.state == directive || r.state == parked {
		b.units.setState(r, assigned)
	}
	switch whole := b.units.get(u.whole()); {
	case whole != nil && whole.isFinal():
		b.workers.markObsolete(w, u)
	case !w.alive:
		b.reads.addUrgent(Question{Unit: u, Worker: w.name})
	}
}

// assignmentCreated handles a successful move that assigned a unit. A listing of the worker's
// assignments may have arrived before the move's result. That listing may already contain the unit,
// or may omit it because the unit has already finished.
func (b *Board) assignmentCreated(m *Move, r *record) {
	b.units.setState(r, assigned)
	w, u := b.workers.get(m.To), m.Unit
	a, ok := w.assigned[u]
	if !ok || a.stage != creating {
		return
	}
	r.holders++
	w.refused = 0
	a.stage, a.zxid, a.lostAfter = created, m.Zxid, m.LostAfter
	relisted := w.listing != a.since
	if relisted && a.listing == w.listing {
		a.stage = listed
	}
	w.assigned[u] = a
	if relisted && a.stage == created {
		b.assignmentUnlisted(w, u)
	}
	if !w.alive {
		b.reads.addUrgent(Question{Unit: u, Worker: w.name})
	}
}

// assignmentUnlisted handles an assignment that was created successfully, but has not appeared in
// any listing, including the latest. Either that listing predates the assignment, or the unit has
// already left the worker.
func (b *Board) assignmentUnlisted(w *worker, u Unit) {
	switch zxid := w.assigned[u].zxid; {
	case zxid == 0:
		b.reads.verifyAssignment(w, u)
	case w.zxid >= zxid:
		b.assignmentGone(w, u)
	}
}

// missingAssignmentRead handles the read that checks whether an assignment in the [missing] stage
// exists. It reports whether the assignment turned out to be gone.
func (b *Board) missingAssignmentRead(q Question, exists bool) (gone bool) {
	if !b.workers.isMissing(q) {
		return false
	}
	w := b.workers.byName[q.Worker]
	a := w.assigned[q.Unit]
	switch {
	case !exists:
		b.removeAssignment(w, q.Unit)
		return true
	case a.since != w.listing: // a newer listing has omitted the assignment since the read was queued
		b.reads.verifyAssignment(w, q.Unit)
	default:
		a.stage = created // the assignment exists, so a later listing will contain it
		w.assigned[q.Unit] = a
	}
	return false
}

// assignmentReappeared handles an assignment that was gone and has been recreated by hand.
func (b *Board) assignmentReappeared(q Question, r *record) {
	w := b.workers.get(q.Worker)
	if _, ok := w.assigned[q.Unit]; !ok {
		b.workers.countAssigned(w, q.Unit, r, 1)
	}
	w.assigned[q.Unit] = assignment{stage: created, began: b.clock.elapsed()}
	r.holders++
	b.keys.hold(q.Unit, b.units.key(q.Unit))
	b.units.setState(r, assigned)
	b.reads.verifyAssignment(w, q.Unit)
	if !w.alive {
		b.reads.addUrgent(Question{Unit: q.Unit, Worker: q.Worker})
	}
}

// assignmentGone removes an assignment whose znode has disappeared, and queues a read of the unit.
func (b *Board) assignmentGone(w *worker, u Unit) {
	a := w.assigned[u]
	r := b.removeAssignment(w, u)
	if r != nil && r.holders == 0 && r.state == assigned {
		b.reads.resolve(Question{Unit: u, Worker: w.name, Attempt: b.sampleDuration(r), prefetched: a.prefetched}, r)
	}
}

// removeAssignment removes a unit from a worker, and returns the unit's record.
func (b *Board) removeAssignment(w *worker, u Unit) *record {
	r := b.units.get(u)
	a, ok := w.assigned[u]
	if !ok {
		b.workers.finishRecovery(w) // A listing may have removed the assignment before the move's result arrived.
		return r
	}
	delete(w.assigned, u)
	b.workers.countAssigned(w, u, r, -1)
	w.endIsolation(u, b.clock.now)
	if a.cancelled {
		b.directives.targetStopped(u)
	}
	if a.stage != creating && r != nil {
		r.holders--
		if r.holders == 0 && r.listing != b.units.listing && r.isFinal() {
			b.remove(u, r) // the task is also absent from the latest listing of /tasks
		}
	}
	if r == nil || r.holders == 0 {
		b.keys.release(u)
	}
	if u.IsRange() && r != nil && r.holders == 0 && r.state != moving {
		b.removeRange(u, r)
	}
	b.workers.finishRecovery(w)
	return r
}

// unassignObsolete deletes the assignments of units that have finished, have been deleted or are also
// assigned to another worker.
func (p *planner) unassignObsolete() {
	t := &p.b.workers
	for p.budget > 0 && len(t.obsolete) > 0 {
		k := shift(&t.obsolete)
		if w := t.byName[k.worker]; w != nil {
			if a, ok := w.assigned[k.unit]; ok && a.stage != creating {
				p.add(Move{Kind: Unassign, Unit: k.unit, From: k.worker, Renamed: a.cancelled})
			}
		}
	}
}

// unassigned handles the result of an Unassign move.
func (b *Board) unassigned(m Move, r *record, result Result) {
	w := b.workers.byName[m.From]
	switch {
	case m.Unit.IsRange() && m.Renamed: // the deleted znode was an endOrder, not an assignment
		if w != nil { // Its list may have been deleted in the same transaction.
			w.removeOrder(m.Unit)
		}
		b.arrays.markDirty(m.Unit)
	case w == nil:
	case result == Refused: // the assignment stays until the next term
	case r != nil && r.state == assigned && r.holders == 1:
		b.assignmentGone(w, m.Unit)
	default:
		if r := b.removeAssignment(w, m.Unit); r != nil && r.state == assigned {
			b.reads.addIfOrphaned(m.Unit, r)
		}
	}
}

// noteGone records that a read has not found an assignment. The next listing removes the assignment.
func (w *worker) noteGone(u Unit) {
	if a, ok := w.assigned[u]; ok {
		a.isGone = true
		w.assigned[u] = a
	}
}
