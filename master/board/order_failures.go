package board

import (
	"container/heap"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// orderFailures tracks the failed tasks that block their order keys, or may do so.
//
// A blocker stays in /tasks, where the next master finds it. When it is resubmitted, a ReleaseOrder move marks
// it before the resubmission can start. The two tasks can then leave /tasks in any order.
type orderFailures struct {
	unverified map[Unit]bool  // failed tasks whose key or mark is unknown
	blockers   map[Unit]bool  // failed tasks that are known to have no mark; true once the mark is requested
	pinned     map[Unit]int64 // the end times of the tasks that retention has passed over

	reads, releases []Unit    // entries may be stale
	pausedUntil     time.Time // set after a failed read or write
	term            int       // counts the resets, to detect the answers of an earlier term
}

// orderRetryDelay is the pause after a failed read or write of a blocker.
const orderRetryDelay = time.Second

func newOrderFailures() orderFailures {
	return orderFailures{unverified: make(map[Unit]bool), blockers: make(map[Unit]bool), pinned: make(map[Unit]int64)}
}

func (f *orderFailures) reset(unpin func(endedUnit)) {
	f.term++
	f.reads, f.releases = slices.SortedFunc(maps.Keys(f.unverified), Unit.compare), nil
	clear(f.blockers)
	for _, u := range slices.SortedFunc(maps.Keys(f.pinned), Unit.compare) {
		unpin(endedUnit{f.pinned[u], u})
	}
	clear(f.pinned)
}

// pin reports whether a finished task must stay out of the history.
func (f *orderFailures) pin(e endedUnit) bool {
	if _, blocks := f.blockers[e.unit]; !blocks && !f.unverified[e.unit] {
		return false
	}
	f.pinned[e.unit] = e.since
	return true
}

func (f *orderFailures) forget(u Unit, unpin func(endedUnit)) {
	delete(f.unverified, u)
	delete(f.blockers, u)
	if since, ok := f.pinned[u]; ok {
		delete(f.pinned, u)
		unpin(endedUnit{since, u})
	}
}

// release requests the mark for a task, if the task is a blocker.
func (f *orderFailures) release(u Unit) {
	if isRequested, blocks := f.blockers[u]; blocks && !isRequested {
		f.blockers[u], f.releases = true, append(f.releases, u)
	}
}

// orderEnded handles the final status of any task.
func (b *Board) orderEnded(u Unit, s task.Status) {
	switch e := b.order.tasks[u]; {
	case !s.IsFailure() || e != nil && e.continues:
		b.leaveOrder(u)
	case e != nil:
		e.fail()
		b.verifyFailure(u)
	case !u.IsRange() && !b.units.wasRead(u) && slices.Contains(b.classes.supported, records.OrderKeyCapability):
		b.verifyFailure(u)
	}
}

func (e *orderedTask) fail() {
	e.failed, e.started = true, false
	if heap.Fix(&e.group.tasks, e.index); e.group.holder == e {
		e.group.holder = nil
	}
}

// verifyFailure queues the read of a failed task's key and mark. A standby leaves the read to its term.
func (b *Board) verifyFailure(u Unit) {
	f := &b.order.failures
	delete(f.blockers, u)
	if f.unverified[u] = true; b.leading {
		f.reads = append(f.reads, u)
	}
}

func (f *orderFailures) nextRead(c *clock) (Question, bool) {
	for len(f.reads) > 0 && !c.waitUntil(f.pausedUntil) {
		if u := shift(&f.reads); f.unverified[u] {
			return Question{Unit: u, Read: OrderBlock, orderTerm: f.term}, true
		}
	}
	return Question{}, false
}

// failureRead handles the answer to an OrderBlock question.
func (b *Board) failureRead(q Question, a *Answer) {
	switch u, f, s := q.Unit, &b.order.failures, &a.Spec; {
	case q.orderTerm != f.term || !f.unverified[u]:
	case a.Err != nil && !a.Forbidden:
		f.pausedUntil = b.clock.now.Add(orderRetryDelay)
		b.verifyFailure(u)
	case s.OrderKey == "" || continuesOrder(s):
		b.leaveOrder(u)
	default:
		e := b.joinOrder(u, a)
		e.fail()
		delete(f.unverified, u)
		f.blockers[u] = false
		b.orderChanged(e.group)
	}
}

// continuesOrder reports whether a task passes on its key even if it fails.
func continuesOrder(s *task.Spec) bool { return s.OrderContinue || s.AllowFailure }

// isFirstResubmitted reports whether the second task of the group is a later run of the first.
func (g *orderGroup) isFirstResubmitted() bool {
	children := g.tasks[1:min(3, len(g.tasks))] // of the heap's root
	return slices.ContainsFunc(children, func(e *orderedTask) bool { return e.position == g.tasks[0].position })
}

// releaseOrderKeys plans the requested marks. The tasks stay in the ended state.
func (p *planner) releaseOrderKeys() {
	f := &p.b.order.failures
	for p.budget > 0 && len(f.releases) > 0 {
		if m := (Move{Kind: ReleaseOrder, Unit: shift(&f.releases)}); f.blockers[m.Unit] {
			p.moves, p.budget = append(p.moves, m), p.budget-m.Cost()
		}
	}
}

// orderReleased handles the result of a ReleaseOrder move.
func (b *Board) orderReleased(u Unit, result Result) {
	if result == Done {
		b.leaveOrder(u)
	} else if f := &b.order.failures; f.blockers[u] {
		f.pausedUntil = b.clock.now.Add(orderRetryDelay)
		b.verifyFailure(u)
	}
}

// BlockedOrderKeys returns the order keys that failed tasks or deadlocks block. It visits only the failed tasks.
func (b *Board) BlockedOrderKeys() (r records.OrderReport) {
	r.Deadlocks = b.order.deadlocks
	var oldest []Unit
	for u := range b.order.failures.blockers {
		if e := b.order.tasks[u]; e.failed && e.index == 0 {
			r.Blocked++
			at, _ := slices.BinarySearchFunc(oldest, u, Unit.compare)
			oldest = slices.Insert(oldest, at, u)[:min(r.Blocked, records.MaxOrderListed)]
		}
	}
	for _, u := range oldest {
		e := b.order.tasks[u]
		r.Oldest = append(r.Oldest, b.blocker(e))
	}
	return r
}

// blocker describes a failed task that blocks its key.
func (b *Board) blocker(e *orderedTask) records.OrderBlocker {
	return records.OrderBlocker{Task: e.unit.ID().Short(), Waiting: len(e.group.tasks) - 1, InWorkflow: b.inUnfinishedWorkflow(e)}
}

func (b *Board) inUnfinishedWorkflow(e *orderedTask) bool {
	u, ok := ParseUnit(string(e.stepOf))
	if !ok {
		return false
	}
	r := b.units.get(u)
	return r != nil && r.state != ended
}

// orderWait returns why a task does not have its order key, or nil.
func (b *Board) orderWait(u Unit) *records.OrderWait {
	if !b.leading || !b.order.blocks(u) {
		return nil
	}
	g := b.order.tasks[u].group
	switch first := g.tasks[0]; {
	case g.holder != nil:
		return &records.OrderWait{Task: string(g.holder.unit.ID()), Deadlock: b.order.deadlockOf(g.holder.unit)}
	case first.unit == u || first.failed && g.isFirstResubmitted():
		return &records.OrderWait{}
	case first.failed:
		v, status := b.blocker(first), b.units.get(first.unit).status.String()
		return &records.OrderWait{Task: string(first.unit.ID()), Status: status, InWorkflow: v.InWorkflow}
	default:
		return &records.OrderWait{Task: string(first.unit.ID())}
	}
}

// OrderWaits is the starting point of a search for deadlocks on order keys.
type OrderWaits struct {
	// Holders maps each task that waits for an order key to the task that has the key. It includes only the tasks
	// that another task has submitted, and only the holders that may be waiting themselves.
	Holders map[task.ID]task.ID

	// Lending has the tasks on the workers that have lent a slot to other tasks.
	Lending map[task.ID]bool
}

// maxOrderWaits limits the tasks of one key in [OrderWaits].
const maxOrderWaits = 1000

// OrderWaits returns the waits for order keys that can be part of a deadlock.
func (b *Board) OrderWaits() OrderWaits {
	waits := OrderWaits{Holders: make(map[task.ID]task.ID), Lending: make(map[task.ID]bool)}
	if len(b.order.groups) == 0 {
		return waits
	}
	for _, w := range b.workers.byName {
		if w.reg.Lent > len(w.reg.Parked) {
			for u := range w.assigned {
				waits.Lending[u.Task.TaskID()] = true
			}
		}
	}
	for _, g := range b.order.groups {
		if g.holder == nil || len(g.tasks) == 1 {
			continue
		}
		holder := g.holder.unit.ID()
		r := b.units.get(g.holder.unit)
		if r == nil || !waits.Lending[holder] && r.state != delayed && r.state != awaitingDeps {
			continue
		}
		listed := 0
		for _, e := range g.tasks {
			if e.isNested && e != g.holder && !e.failed && listed < maxOrderWaits {
				waits.Holders[e.unit.ID()] = holder
				listed++
			}
		}
	}
	return waits
}

// DeadlocksFound replaces the deadlocks that the board reports.
func (b *Board) DeadlocksFound(found []records.Deadlock) { b.order.deadlocks = found }

// deadlockOf describes the deadlock that keeps a task from passing on its order key, or returns "".
func (t *orderTable) deadlockOf(holder Unit) string {
	id := holder.ID().Short()
	if i := slices.IndexFunc(t.deadlocks, func(d records.Deadlock) bool { return d.HasHolder(id) }); i >= 0 {
		return t.deadlocks[i].String()
	}
	return ""
}
