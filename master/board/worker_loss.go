package board

import (
	"container/heap"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/sys/minheap"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// lossRecovery tracks the units of dead workers.
type lossRecovery struct {
	lost   lostUnits         // units that have been read and await recovery; entries may be stale
	diedOn map[Unit][]string // the workers that died with each unit, or on which it last failed
}

// A lostUnit is a unit that is assigned to a dead worker.
type lostUnit struct {
	assignmentKey
	assignment task.Assignment
	assignedAt time.Time
	updatedAt  time.Time // see Answer.UpdatedAt
	allocation *task.Allocation
	version    int32      // the assignment's znode version
	charged    int        // earlier attempts that count against the task's retries
	generation int        // see [task.Attempt].Generation
	cancelled  bool       // the worker had been ordered to stop the unit
	once       bool       // the task runs at most once
	owed       array.Owed // for a range, the elements that the worker did not report
}

// lostUnits is a min-heap, with the oldest unit first.
type lostUnits = minheap.Of[lostUnit]

func (l lostUnit) Before(other lostUnit) bool { return l.unit.compare(other.unit) < 0 }

func (lr *lossRecovery) addLost(units ...lostUnit) {
	for _, l := range units {
		heap.Push(&lr.lost, l)
	}
}

// outcome returns the outcome of the attempt whose worker died. The result is task.OutcomeLost if
// the death counts against the task, task.OutcomeInterrupted if it does not, and "" if the attempt
// never started.
func (l lostUnit) outcome() task.Outcome {
	switch {
	case l.once && l.assignment.Started == 0: // never started, because workers mark an at-most-once task before they start it
		return ""
	case l.assignment.Charged():
		return task.OutcomeLost
	case l.assignment.Started != 0:
		return task.OutcomeInterrupted
	}
	return ""
}

// charge counts an attempt that ended with its worker's death.
func (r *record) charge(o task.Outcome) {
	if o != "" {
		r.attempts++
	}
	if o == task.OutcomeLost {
		r.deaths++
	}
}

// workersToAvoid returns a predicate for the workers that should get the unit only as a last
// resort, or nil if there are none. The predicate matches the workers that died while running the
// unit, the worker on which it last failed, and the worker named by the second parameter.
func (lr *lossRecovery) workersToAvoid(u Unit, also string) func(worker string) bool {
	dead := lr.diedOn[u]
	if also != "" {
		dead = append(slices.Clip(dead), also)
	}
	return matchNames(dead)
}

// matchNames returns a predicate for the given workers, or nil if there are none. It also matches
// other instances with the same names, which probably run on the same machines.
func matchNames(workers []string) func(worker string) bool {
	if len(workers) == 0 {
		return nil
	}
	return func(worker string) bool {
		return slices.ContainsFunc(workers, func(w string) bool { return task.InstanceName(w) == task.InstanceName(worker) })
	}
}

// A mass failure is the death of many workers at about the same time, as in a power or network
// outage. Their tasks are unlikely to be the cause, and treating thousands of them as suspected
// poison tasks would force each to run in isolation. A mass failure therefore does not count
// against a task's first attempts. It does count against later attempts, because the tasks may be
// the cause after all.
const (
	massFailureWindow  = 10 * time.Second
	massFailureWorkers = 8 // minimum number of dead workers; at least a quarter of all workers must also have died
)

// casualties holds the workers that have died within massFailureWindow and still have units.
type casualties struct {
	recent    []death // oldest first
	workers   indexedSet[*worker]
	unexcused indexedSet[*worker] // those whose massFailure field is false
}

type death struct {
	*worker
	at time.Duration // a clock.elapsed value
}

// update adds or removes a worker after it has died, has returned, or has gained or lost a unit.
func (c *casualties) update(w *worker, hasUnits bool) {
	counts := hasUnits && w.diedAt != 0 && w.table.clock.elapsed()-w.diedAt <= massFailureWindow
	c.workers.set(w, counts)
	c.unexcused.set(w, counts && !w.massFailure)
}

// expire removes the workers whose deaths are no longer recent.
func (c *casualties) expire(now time.Duration) {
	for len(c.recent) > 0 && now-c.recent[0].at > massFailureWindow {
		w := c.recent[0].worker
		c.recent[0], c.recent = death{}, c.recent[1:]
		c.update(w, len(w.assigned) > 0)
	}
}

// recordDeath records the time of a worker's death, and detects a mass failure.
func (t *workerTable) recordDeath(w *worker) {
	c := &t.casualties
	w.diedAt = t.clock.elapsed()
	c.recent = append(c.recent, death{w, w.diedAt})
	c.update(w, len(w.assigned) > 0)
	c.expire(w.diedAt)
	if dead := c.workers.len(); dead < massFailureWorkers || 4*dead < t.alive+dead {
		return
	}
	for _, o := range c.unexcused.items {
		o.massFailure = true
	}
	c.unexcused = indexedSet[*worker]{}
}

// excuse changes the outcome "lost" to "interrupted" if the worker died in a mass failure during
// one of the task's first attempts, or if it was killed during a planned stop. It returns any other outcome unchanged.
func (w *worker) excuse(r *record, o task.Outcome) task.Outcome {
	if o == task.OutcomeLost && (w.leaving || w.massFailure && r.attempts < task.SuspectLost) {
		return task.OutcomeInterrupted
	}
	return o
}

// mustAwaitSession reports whether a dead worker's unit can be recovered only after the worker's
// session has expired. That applies to units that use a concurrency limit, because the limit must
// not be exceeded even if the worker was wrongly declared dead.
func (t *workerTable) mustAwaitSession(w *worker, u Unit) bool {
	return w.died && w.inWorkers && t.units.classOf(u).holdsLimit()
}

// mustDefer reports whether a lost unit cannot be recovered yet, because its processes may be running.
func (t *workerTable) mustDefer(w *worker, l lostUnit) bool {
	return t.mustAwaitSession(w, l.unit) || w.mayStillRun(l.unit) || t.mustAwaitShares(l)
}

// mayHoldLimit reports whether any of the worker's units uses, or may use, a concurrency limit. If
// so, the master must not delete the worker's registration. It must wait for ZooKeeper to delete
// the registration, which proves that the session has expired.
func (t *workerTable) mayHoldLimit(w *worker) bool {
	if len(t.classes.limits.byName) == 0 && !t.classes.hasOrdered {
		return false
	}
	for u := range w.shares {
		if t.units.classOf(u).holdsLimit() {
			return true
		}
	}
	for u := range w.assigned {
		if c := t.units.classOf(u); c.holdsLimit() || c == t.classes.all[unread] {
			return true
		}
	}
	return false
}

// finishRecovery emits the TasksMoved event once a dead worker has no units left.
func (t *workerTable) finishRecovery(w *worker) {
	if w.alive || len(w.assigned) > 0 {
		return
	}
	if w.tally != (Tally{}) {
		t.events.add(News{Kind: TasksMoved, Worker: w.name, Tally: w.tally})
		w.tally = Tally{}
	}
	t.removeIfGone(w)
}

// assignedRead handles the read of a task that is assigned to a worker. Usually the worker in the
// question is dead, and the task must be recovered. If that worker is alive, the task may also be
// assigned to another worker that is dead.
func (b *Board) assignedRead(q Question, r *record, a Answer) {
	w := b.workers.byName[q.Worker]
	isLost := false
	if w != nil && !w.alive {
		_, isLost = w.assigned[q.Unit]
	}
	switch {
	case !isLost:
		if w != nil && !a.Assigned {
			w.noteGone(q.Unit)
		}
		if r.holders > 1 {
			b.reads.addIfOrphaned(q.Unit, r)
		}
	case !a.Assigned:
		b.assignmentGone(w, q.Unit)
	case r.holders > 1 || a.Spec.Control != "":
		b.workers.markObsolete(w, q.Unit)
	default:
		if a.Spec.Edited != nil { // The time limit may have been extended since the assignment.
			a.Assignment.Spec = a.Inline
		}
		b.recovery.addLost(lostUnit{
			assignmentKey: assignmentKey{q.Unit, q.Worker}, assignment: a.Assignment, version: a.Version,
			charged: a.Charged, cancelled: a.Cancelled, once: a.Spec.AtMostOnce, assignedAt: a.AssignedAt,
			generation: a.Generation, allocation: b.workers.lostAllocation(q.Worker, &a),
		})
	}
}

// recoveryBatch is the number of lost units at which recovery starts without waiting for further reads.
const recoveryBatch = 16

// recoverLost plans moves for the units of dead workers. These units go before waiting units,
// because they are older. Recovery first waits for the reads of such units that are in flight,
// because writing the first moves early would only delay the recovery of the last unit.
func (p *planner) recoverLost() {
	b, lr := p.b, &p.b.recovery
	for w := range b.workers.drain(toRecover) {
		lr.addLost(w.deferred...)
		w.deferred = nil
	}
	if b.reads.orphansInFlight > 0 && len(lr.lost) < recoveryBatch {
		return
	}
	var unsettled []lostUnit
	for p.budget > 0 && len(lr.lost) > 0 {
		l := heap.Pop(&lr.lost).(lostUnit)
		r, w := b.units.get(l.unit), b.workers.byName[l.worker]
		if r == nil || r.state != assigned || w == nil || w.alive {
			continue
		}
		switch a, ok := w.assigned[l.unit]; {
		case !ok || a.stage == creating:
		case b.workers.mustDefer(w, l):
			w.deferred = append(w.deferred, l)
		case l.unit.IsRange():
			if !p.recoverRange(l, w) {
				unsettled = append(unsettled, l)
			}
		default:
			p.deregister(w)
			p.add(p.recoverTask(l, w, r))
		}
	}
	lr.addLost(unsettled...)
}

// deregister deletes the registration of a worker that was found dead before its session expired.
func (p *planner) deregister(w *worker) {
	if w.died && w.inWorkers && !w.deregistered && !p.b.workers.mayHoldLimit(w) {
		w.deregistered = true
		p.add(Move{Kind: Deregister, From: w.name})
	}
}

// recoverTask returns the move that reassigns, requeues or ends one task of the dead worker w.
func (p *planner) recoverTask(l lostUnit, w *worker, r *record) Move {
	b := p.b
	m := Move{Kind: Requeue, Unit: l.unit, From: l.worker, Attempt: int(r.attempts) + 1, Charged: l.charged, Version: l.version}
	m.Generation = l.generation
	if m.Allocation = l.allocation; l.cancelled {
		m.Kind, m.Deaths, m.Renamed, m.Started = CancelLost, int(r.deaths), true, l.assignment.Since
		if b.mayCompensate(l.unit) {
			m.Kind, m.Outcome = Requeue, task.OutcomeCancelled
		}
		return m
	}
	m.Outcome, m.Started = w.excuse(r, l.outcome()), max(0, l.assignment.Started, l.assignedAt.UnixMilli())
	m.Spec = l.assignment.Spec
	after := *r
	after.charge(m.Outcome)
	m.Deaths = int(after.deaths)
	switch {
	case l.once && m.Outcome != "":
		m.Kind = EndLost
	case b.unrunnable.isExhausted(&after):
		m.Kind = EndDead
	case after.isSuspect() || b.directives.holds[l.unit].held || b.classes.of(r).isKeyed() || b.classes.of(r).isMultiNode():
	default:
		c := b.classes.of(r)
		c.acquireLimits(-1) // release the task's share of the limits; it is acquired again below
		if to := p.chooseWorker(c, true, b.recovery.workersToAvoid(l.unit, l.worker)); to != nil {
			m.Kind = Reassign
			p.bind(&m, to, m.Deaths)
		} else {
			c.acquireLimits(1)
		}
	}
	if m.Kind == Requeue {
		b.specs.put(l.unit, l.assignment.Spec, true) // cache the spec for the task's next assignment
	}
	return m
}

// unitRecovered handles a successful move that took a task from a dead worker.
func (b *Board) unitRecovered(m Move, r *record) {
	r.charge(m.Outcome)
	if m.Outcome == task.OutcomeLost {
		b.recovery.diedOn[m.Unit] = append(b.recovery.diedOn[m.Unit], m.From)
	}
	w := b.workers.get(m.From)
	switch m.Kind {
	case Reassign:
		w.tally.Reassigned++
	case Requeue:
		w.tally.Queued++
	case EndDead, EndLost:
		w.tally.Dead++
	}
	b.removeAssignment(w, m.Unit)
}

// registrationGrace is how long an assignment list may exist before its worker has registered.
const registrationGrace = time.Minute

func (w *worker) registrationDue() time.Time {
	return w.table.clock.start.Add(w.firstSeen + registrationGrace)
}

// cleanUpDeadWorkers deletes the znodes of dead workers that have no units left.
func (p *planner) cleanUpDeadWorkers() {
	t := &p.b.workers
	if p.budget <= 0 {
		return
	}
	for w := range t.drain(toCleanUp) {
		if t.byName[w.name] == w {
			p.cleanUp(w)
		}
		if p.budget <= 0 {
			w.enqueue(toCleanUp) // the worker may need further moves
			return
		}
	}
}

func (p *planner) cleanUp(w *worker) {
	p.removeDeadShares(w)
	if len(w.assigned) == 0 {
		p.deregister(w)
	}
	p.removeOrders(w)
	if w.alive || !w.hasList || w.listing == 0 || len(w.assigned)+len(w.shares)+len(w.orders)+w.foreign > 0 || w.removalTried {
		return
	}
	if w.seenAlive || !p.b.clock.now.Before(w.registrationDue()) {
		w.removalTried = true
		p.add(Move{Kind: RemoveList, From: w.name, Why: w.causeOfDeath()})
	}
}

// causeOfDeath returns how the worker's death was detected. It returns "" for an assignment list
// whose worker never registered.
func (w *worker) causeOfDeath() string {
	switch {
	case w.died:
		return records.ConnectionRefused
	case w.seenAlive:
		return records.SessionExpired
	}
	return ""
}

// removeOrders deletes a dead worker's orders to end array elements, once it holds none of those elements.
func (p *planner) removeOrders(w *worker) {
	for u := range w.orders {
		if !w.alive && p.budget > 0 && !w.holdsElements(u) {
			w.removeOrder(u) // if the move fails, the next listing restores the entry
			p.add(Move{Kind: Unassign, Unit: u, From: w.name, Renamed: true})
		}
	}
}

// lostAllocation returns what the attempt of a dead worker has occupied.
func (t *workerTable) lostAllocation(worker string, a *Answer) *task.Allocation {
	slots := 0
	for name := range strings.FieldsSeq(worker + " " + a.Assignment.Nodes) {
		w := t.byName[name]
		if w == nil || w.reg.Slots == 0 { // the worker died before this master read its registration
			slots = 0
			break
		}
		slots += w.reg.Slots
	}
	spec := a.Spec
	spec.Timeout = placement.TimeoutOf(&a.Assignment, spec.Timeout)
	return a.Assignment.Allocation(&spec, slots)
}

// assignedSince returns when a unit was assigned to a worker, in Unix milliseconds on ZooKeeper's clock. It returns
// 0 if the unit may not have started.
func (t *workerTable) assignedSince(worker string, u Unit) int64 {
	if w := t.byName[worker]; w != nil {
		if a, ok := w.assigned[u]; ok && !a.prefetched {
			return t.clock.serviceNow().Add(a.began - t.clock.elapsed()).UnixMilli()
		}
	}
	return 0
}
