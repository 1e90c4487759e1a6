package board

import (
	"math"
	"slices"
	"time"

	"github.com/mwqueue/mw/task"
)

// Answered reports the result of a read.
func (b *Board) Answered(q Question, a Answer) {
	b.reads.finish(q)
	b.workers.unitChanged(q.Unit)
	switch {
	case q.CountRetries:
		b.outcomeRead(q, a)
		return
	case q.Read == EndOnly:
		b.dependencyRead(q.Unit, a)
		return
	case q.Read == OrderBlock:
		b.failureRead(q, &a)
		return
	case q.Read == Elements:
		b.elementsRead(q.Unit, a)
		return
	}
	r := b.units.get(q.Unit)
	if r == nil {
		return
	}
	if a.Assigned {
		b.workers.assignmentRead(q, &a)
		if w := b.workers.byName[q.Worker]; w != nil {
			w.noteTolerance(q.Unit, a.Assignment, a.Version)
		}
	}
	isLatest := r.question == q.id
	if isLatest {
		r.question = 0
	}
	if q.Unit.IsRange() {
		b.rangeRead(q, r, a, isLatest)
		return
	}
	wasMissing := b.workers.isMissing(q)
	if b.missingAssignmentRead(q, a.Err != nil || a.Assigned) && r.holders == 0 && r.state == assigned {
		b.units.setState(r, unresolved)
		isLatest = true
	}
	if r.class == unread && q.Read != StatusOnly && a.Err == nil {
		b.reads.lastUnfinished = !a.Ended && !a.Deleted
	}
	switch {
	case r.state == moving: // the move's result decides the next state
	case a.Deleted:
		b.units.setState(r, deleted)
		b.leaveOrder(q.Unit)
		b.leaveSingletons(q.Unit)
		b.runs.leave(q.Unit)
		b.workers.unassignAll(q.Unit, r)
		if r.holders == 0 && r.listing == 0 {
			b.remove(q.Unit, r)
		} else { // The last listing may already have omitted the task.
			b.deps.searchHistory(q.Unit)
		}
	case a.Ended:
		if r.state != ended && q.Worker != "" {
			r.attempts++
			b.workers.unitCompleted(q.Worker)
			b.durationRead(r, a.Attempt)
			b.workers.attemptEnded(q.Worker, q.Unit, task.Outcome(a.Status))
		}
		b.end(q.Unit, r, a.Status, a.Since)
	case !isLatest: // superseded by a later question or a state change
		if b.leading && r.readAt == 0 && r.isPending() { // The unit may be in an outdated class, which is never read.
			b.reads.unchecked = append(b.reads.unchecked, q.Unit)
		}
	case a.Err != nil:
		if a.Forbidden {
			b.order.barrier.forbid(q.Unit)
		}
		if !wasMissing { // For a missing assignment, do not park the unit: the next listing triggers another read.
			b.park(q.Unit, r, a.Err.Error())
		}
	case q.Read == StatusOnly:
		b.reads.warmup.waiting++
	default:
		if b.unfinishedRead(q, r, a); r.state != delayed && r.state != held && r.state != awaitingDeps {
			b.reads.warmup.waiting++
		}
	}
}

// unfinishedRead handles the read of a task that has no final status.
func (b *Board) unfinishedRead(q Question, r *record, a Answer) {
	u := q.Unit
	handedBack := r.state == unresolved && r.readAt != 0 && int(r.attempts) == a.Attempts
	if r.state == unresolved && a.Failed && a.Attempts > int(r.attempts) {
		b.workers.attemptEnded(q.Worker, u, task.OutcomeFailed)
	} else if r.state == unresolved && slices.Contains(a.DeclinedBy, q.Worker) {
		b.workers.unitDeclined(q.Worker, u)
	}
	oldQueue := b.ready.queueOf(r)
	if !b.updateRecord(u, r, &a) {
		b.park(u, r, tooManyClasses)
		return
	}
	switch r.state {
	case assigned:
		b.assignedRead(q, r, a)
	case unresolved:
		if a.Assigned {
			b.assignmentReappeared(q, r)
			return
		}
		if handedBack {
			b.workers.unitHandedBack(q.Worker, q.prefetched)
		}
		b.route(u, r, &a)
	case delayed, awaitingDeps:
		b.rerouteEdited(u, r, &a)
	case held:
		if !a.Held {
			b.route(u, r, &a)
		}
	case waiting:
		if a.Spec.Control != "" || b.classes.of(r).isManaged || b.ready.queueOf(r) != oldQueue || b.unrunnable.includes(r) || a.Held || b.clock.isFuture(a.NotBefore) ||
			b.deps.blocks(u, r) || b.order.blocks(u) || b.singletons.blocks(u, r) {
			b.route(u, r, &a)
		}
	}
	if a.Spec.Array == nil {
		b.specs.drop(u) // the spec may have changed
	}
	// The specs of blocked tasks may fill half of the cache.
	isBlocked := r.state == awaitingDeps && a.Spec.Array == nil && !b.classes.of(r).isManaged
	if b.leading && (r.state == waiting || isBlocked && b.specs.bytes < specCacheBytes/2) {
		b.specs.put(u, a.Inline, q.soon)
	}
}

// updateRecord passes a task's spec and attempts to all components. It fails if no class ID is free.
func (b *Board) updateRecord(u Unit, r *record, a *Answer) bool {
	if b.classes.compact(&b.units.recordStore, b.clock.elapsed()) {
		b.ready.dropFreedClasses()
		b.keys.dropFreedLanes()
		b.workers.sharesChanged()
	}
	declinedBy := a.DeclinedBy
	if active := b.arrays.find(u); active != nil {
		active.dirty = active.dirty || b.leading // The array cannot end during a read, so its last element may have finished.
		declinedBy = active.failures.excludedWorkers(b.clock.now)
		if active.Array != nil && a.Spec.Edited != nil {
			active.ChargeAs(&a.Spec)
		}
	}
	id, ok := b.classes.intern(u.Task, b.deps.specFor(u, a.Spec), b.overtakes(u, a), declinedBy...)
	if !ok {
		return false
	}
	if a.Spec.Expire > 0 && !a.Spec.AwaitsDelay() && (r.class == unread || a.Spec.DelayAfter > 0 && b.classes.of(r).undecided) {
		b.timers.expireAt(u, a.Spec.Expires(a.Submitted))
	}
	isFirst := b.classes.all[id].ready == 0 && r.state == waiting
	b.markRead(u, r, id)
	if a.Spec.Array != nil {
		b.arrays.sizes[u.Task] = a.Spec.Array.Count
		if most := a.Spec.Array.Together; most > 0 {
			b.arrays.concurrency[u.Task] = most
		}
	}
	if a.Spec.HookOf != "" && a.Spec.RetryOf != "" {
		b.hookRetried(a.Spec.RetryOf)
	}
	if a.Spec.Parent != "" {
		b.workers.noteParent(a.Spec.Parent)
		b.bulk.noteChild(u, a.Spec.Parent)
	}
	b.units.setSize(u, a)
	b.indexUnfinished(u, a)
	*b.units.submitted(u) = uint32(min(max(0, a.Spec.Starts(a.Submitted).Unix()), math.MaxUint32))
	if isFirst && len(b.classes.all[id].demand.Needs) > 0 && b.units.isStarving(u) {
		b.starvation.next = 0 // the previous master may have had a reservation for the task
	}
	r.attempts = uint32(min(a.Attempts, math.MaxInt32))
	r.deaths = uint16(min(a.Deaths, math.MaxUint16))
	if a.FailedOn != "" {
		b.recovery.diedOn[u] = append(slices.Clip(a.LostWith), a.FailedOn)
	} else if len(a.LostWith) > 0 {
		b.recovery.diedOn[u] = a.LostWith
	}
	if a.Begun && b.leading {
		active := b.arrays.markDirty(u)
		if active.hasBegun = true; active.Array != nil {
			r.deaths = uint16(active.Alone())
		}
	}
	if delete(b.suspended, u); a.Suspended {
		b.suspended[u] = true
	}
	b.waitRead(u, a)
	b.memory.turns.read(u, a)
	b.directives.setHold(u, hold{held: a.Held, hasZnode: a.HoldSaid, paused: a.Paused, gate: a.Spec.Held && a.Spec.StepOf != ""})
	b.addDependencies(u, &a.Spec)
	b.keys.taskRead(u, r, a.Spec.Needs)
	b.addReplacements(u, r, &a.Spec)
	if a.Spec.OrderKey != "" {
		b.orderedTaskRead(u, r, a)
	}
	if a.Spec.Singleton {
		b.joinSingletons(u, a)
	}
	b.joinRuns(u, &a.Spec)
	return true
}

// markRead records that a unit has just been read, and moves it to the given class.
func (b *Board) markRead(u Unit, r *record, id classID) {
	if r.class != id {
		b.workers.demandChanged(u)
	}
	b.units.markRead(r, id)
}

// route decides where a task goes after it has been read: to the pending control requests, to the
// delay timers or to its ready queue.
func (b *Board) route(u Unit, r *record, a *Answer) {
	switch s := &a.Spec; {
	case isBulk(s):
		b.addBulk(u, r, a)
	case s.Control != "" && !(s.Control == task.ControlStart && a.Held):
		if b.leading {
			b.directives.add(newControlRequest(u, s), r)
		} else { // A new term reads the request again.
			b.units.setState(r, directive)
		}
	case b.clock.isFuture(a.NotBefore) && !a.Held && !b.unrunnable.includes(r):
		b.delayUnlessMailed(u, r, a)
	default:
		b.enqueue(u, r)
	}
}

// enqueue adds a unit to its ready queue, unless it is held, or waits for dependencies, its order key or
// older singletons.
func (b *Board) enqueue(u Unit, r *record) {
	isBlocked := b.deps.blocks(u, r)
	switch {
	case b.unrunnable.includes(r):
		b.unrunnable.pending = append(b.unrunnable.pending, u)
	case b.classes.of(r).isManaged:
		b.enqueueManaged(u, r, isBlocked)
		return
	case b.directives.holds[u].held, b.bulk.blocks(u) && !b.classes.of(r).isArray && !b.isCompensating(u):
		b.units.setState(r, held)
		return
	case isBlocked, b.order.blocks(u), b.singletons.blocks(u, r):
		b.units.setState(r, awaitingDeps)
		return
	}
	b.units.setState(r, waiting)
	b.ready.add(u, r)
}

// requeue enqueues a unit again, unless some worker still holds it.
func (b *Board) requeue(u Unit, r *record) {
	if r.holders > 0 {
		b.units.setState(r, assigned)
		return
	}
	b.enqueue(u, r)
}

// reread forces a new read of an unfinished unit before anything else happens to it. If the
// alsoWith parameter names a worker, the read also checks whether the unit is assigned to that
// worker.
func (b *Board) reread(u Unit, r *record, alsoWith string) {
	r.readAt = 0
	b.workers.unitChanged(u)
	if r.holders == 0 {
		b.reads.resolve(Question{Unit: u, Worker: alsoWith}, r)
		return
	}
	b.units.setState(r, assigned)
	b.reads.addIfOrphaned(u, r)
}

const (
	// parkTime is the retry delay after ZooKeeper has rejected a read or move.
	parkTime = 15 * time.Second

	// maxParksLogged caps the number of parked units that are logged per term.
	maxParksLogged = 100
)

// park sets a unit aside for parkTime. Each unit is logged at most once per term.
func (b *Board) park(u Unit, r *record, why string) {
	if r.isFinal() {
		return
	}
	if !r.logged && b.events.parksLogged < maxParksLogged {
		r.logged = true
		b.events.parksLogged++
		b.events.add(News{Kind: TaskParked, Task: u.ID(), Why: why})
	}
	b.units.setState(r, parked)
	b.timers.retryAfter(u, r, parkTime)
}

// end records that a task reached a final status at the given time on ZooKeeper's clock. It is idempotent.
func (b *Board) end(u Unit, r *record, s task.Status, since time.Time) {
	if r.state == ended {
		return
	}
	b.throughput.ended(r, s, since)
	if b.classes.of(r).isHook {
		b.hookEnded(u, s, since)
	}
	b.units.setState(r, ended)
	r.status = statusOf(s)
	b.indexEnd(u, since)
	b.orderEnded(u, s)
	b.retention.add(endedUnit{since: since.UnixMilli(), unit: u})
	if b.leading {
		b.retention.noteIfFailed(u, r)
	}
	b.workers.unassignAll(u, r)
	b.release(u)
	b.deps.resolve(u, task.Status(r.status.String()), b.enqueue)
}

// add creates the record of a unit, initially in the waiting state.
func (b *Board) add(u Unit) *record {
	r := b.units.add(u)
	b.order.barrier.add(u)
	if u.IsRange() {
		if whole := b.units.get(u.whole()); whole != nil {
			r.class = whole.class
		}
		a := b.arrays.markDirty(u)
		a.ranges, a.hasBegun = a.ranges+1, true
	}
	b.units.addToCounts(r, 1)
	return r
}

// remove deletes the record of a unit.
func (b *Board) remove(u Unit, r *record) {
	b.keys.forget(u)
	b.workers.demandChanged(u)
	b.units.addToCounts(r, -1)
	b.units.delete(u)
	if u.IsRange() {
		b.arrays.rangeRemoved(u, b.leading)
		return
	}
	if r.state == ended && b.classes.of(r).isHook { // another master has deleted the hook, perhaps for "mw rm"
		b.forgetHookFailure(u.ID())
	}
	b.release(u)
	b.leaveOrder(u)
	delete(b.retention.keptArrays, u)
	b.retention.results.forget(u)
	b.retention.reserved.forget(u)
	b.deps.searchHistory(u)
}

// release frees the state that the components keep for a task until it finishes or is removed.
func (b *Board) release(u Unit) {
	b.specs.drop(u)
	b.keys.forget(u)
	delete(b.recovery.diedOn, u)
	delete(b.hasMail, u)
	delete(b.suspended, u)
	b.waits.forget(u)
	b.memory.turns.forget(u)
	b.wakeWaiters(u)
	delete(b.workers.parents, u.Task)
	delete(b.directives.holds, u)
	b.arrayEnded(u)
	b.releaseManaged(u)
	b.releaseBulk(u)
	b.leaveSingletons(u)
	b.runs.leave(u)
	b.deps.remove(u, b.retention.add)
	b.retention.reserved.ancestorEnded(u)
}

// unrunnableUnits identifies and queues the units that must be ended instead of assigned.
type unrunnableUnits struct {
	classes       *classTable
	maxLost       int      // see Limits.MaxLost
	everSupported []string // capabilities that the master of this or an earlier term supported

	pending []Unit // entries may be stale
}

// includes reports whether the unit must be ended instead of assigned.
func (s *unrunnableUnits) includes(r *record) bool {
	return s.isExhausted(r) || len(s.unsupported(r)) > 0
}

// isExhausted reports whether too many workers have died with the unit, or its attempt numbers are used up.
func (s *unrunnableUnits) isExhausted(r *record) bool {
	return int(r.deaths) >= s.maxLost || r.attempts >= task.MaxAttempts
}

// unsupported returns the unit's required capabilities that no master has ever supported. If only an
// earlier master supported a capability, the unit waits for such a master to return.
func (s *unrunnableUnits) unsupported(r *record) (capabilities []string) {
	for _, c := range s.classes.of(r).unsupported {
		if !slices.Contains(s.everSupported, c) {
			capabilities = append(capabilities, c)
		}
	}
	return capabilities
}

// endUnrunnable ends the waiting units that are exhausted or require an unsupported capability.
func (p *planner) endUnrunnable() {
	s := &p.b.unrunnable
	for p.budget > 0 && len(s.pending) > 0 {
		u := shift(&s.pending)
		switch r := p.b.units.get(u); {
		case r == nil || r.state != waiting:
		case s.isExhausted(r): // there is no attempt to record, because the workers have recorded the lost attempts
			p.add(Move{Kind: EndDead, Unit: u})
		default:
			if unknown := s.unsupported(r); len(unknown) > 0 {
				p.add(Move{Kind: Refuse, Unit: u, Attempt: int(r.attempts) + 1, Deaths: int(r.deaths), Why: task.UnknownText("the master", unknown)})
			}
		}
	}
}
