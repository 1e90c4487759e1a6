package board

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/master/internal/arrays"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A range of array elements is a [Unit] of its own, but it has a [record] only while it is assigned
// or being assigned. The outcomes of its elements arrive separately, in the workers' reports.

// maxRemoteRange limits the elements in a remote worker's range, because every request of that worker
// reads and expands its ranges.
const maxRemoteRange = 1000

// prepareArray reports whether a range of a waiting array can be assigned. If the element states are not
// loaded, it queues their read.
func (p *planner) prepareArray(u Unit, r *record) bool {
	a := p.b.arrays.get(u)
	if a.Array == nil {
		p.loadElements(u, r, a)
		return false
	}
	p.b.arrays.updateQueue(u, r, a)
	return r.state == waiting
}

// assignElements assigns an array's next range to a worker.
func (p *planner) assignElements(u Unit, r *record, to *capacity) {
	b := p.b
	a, c := b.arrays.get(u), b.classes.of(r)
	if a.Array == nil {
		b.units.setState(r, dispatched) // take the array out of its ready queue until its element states are loaded
		a.dirty = true
		return
	}
	most := min(c.maxStarts(b.units.amounts(u)), b.keys.maxStarts(u, c))
	if to.isTrial(c) {
		most = min(most, 1)
	} else if slices.Contains(to.reg.Knows, records.LeaseRemote) {
		most = min(most, maxRemoteRange)
	}
	if c.timeLimit() > 0 && to.bindingReservation(c) != nil { // backfill has allowed for one time limit
		most = min(most, 1)
	}
	if a.interval > 0 || a.finishRunning { // the master decides about every start
		most = min(most, 1)
	}
	next, ok := a.Next(most, p.slotsFor(c, a.maxRanges))
	if !ok {
		a.dirty = a.dirty || !a.HasNext() // the array may be complete, and no move follows that would mark it dirty
		b.arrays.updateQueue(u, r, a)
		return
	}
	v := unitOf(array.Unit{Task: u.Task, Range: next.Range})
	if b.units.get(v) != nil { // an earlier assignment of the same range is still listed
		a.Refused(next.Range, next.Lost)
		b.units.setState(r, dispatched)
		return
	}
	if next.Letters != nil && next.Lost == 0 {
		if to = p.chooseForRetries(u, c, next.Range, to); to == nil {
			a.Refused(next.Range, next.Lost)
			return
		}
	}
	vr := b.add(v)
	vr.readAt, vr.deaths = b.clock.elapsed(), uint16(next.Lost)
	a.assigning++
	if a.lastAssigned = b.clock.now; a.interval > 0 {
		a.nextStart = b.clock.now.Add(a.interval)
	}
	m := Move{Kind: Assign, Unit: v, Letters: next.Letters, Failed: next.Failed, Uncharged: next.Uncharged, Spec: b.specs.byUnit[u]}
	p.bind(&m, to, next.Lost)
	p.add(m)
	b.arrays.updateQueue(u, r, a)
}

// isAtWorkerLimit reports whether a worker holds as many ranges of an array as [task.Array].PerWorker allows.
func (b *Board) isAtWorkerLimit(u Unit, worker string) bool {
	limit, held := b.arrays.get(u).perWorker, 0
	if limit == 0 {
		return false
	}
	for v := range b.workers.get(worker).assigned {
		if v.Task == u.Task {
			held++
		}
	}
	return held >= limit
}

// slotsFor estimates how many units of the class the eligible workers can run concurrently. A nonzero
// limit parameter caps the result.
func (p *planner) slotsFor(of *class, limit int) int {
	t := &p.b.workers
	if t.censusOf(of); of.census.slots == 0 {
		for _, pool := range t.pools.of(of) {
			if slices.ContainsFunc(pool.members.items, func(w *worker) bool { return w.capacity.canRun(of) }) {
				of.census.slots += pool.members.len() * (pool.reg.Slots / of.demand.Slots())
			}
		}
	}
	return min(of.census.slots, cmp.Or(limit, of.census.slots))
}

// removeRange deletes the record of a range that no worker holds. It is idempotent.
func (b *Board) removeRange(u Unit, r *record) {
	if r.state != deleted {
		b.units.setState(r, deleted)
		b.remove(u, r)
	}
}

// rangeRead handles the result of reading an assigned range of array elements. The result provides
// the range's class. If the range's worker is dead, it also lists the elements that the worker did
// not report.
func (b *Board) rangeRead(q Question, r *record, a Answer, isLatest bool) {
	if b.missingAssignmentRead(q, a.Err != nil || a.Assigned) || r.state == moving || !isLatest {
		return
	}
	switch w := b.workers.byName[q.Worker]; {
	case w == nil:
	case a.Err != nil:
		b.park(q.Unit, r, a.Err.Error())
	case a.Deleted || a.Ended:
		b.workers.markObsolete(w, q.Unit)
	case !a.Assigned:
		if !w.alive {
			b.assignmentGone(w, q.Unit)
		}
	default:
		if id, ok := b.classes.intern(q.Unit.Task, a.Spec, false); ok {
			b.markRead(q.Unit, r, id)
			keyed := limits.FindPattern(a.Spec.Needs)
			b.keys.holdAmount(q.Unit, b.keys.get(keyed), max(0, a.Spec.Needs[keyed]))
		}
		r.deaths = uint16(min(a.Assignment.Lost, b.unrunnable.maxLost))
		if _, has := w.assigned[q.Unit]; has && !w.alive {
			l := lostUnit{assignmentKey: assignmentKey{q.Unit, q.Worker}, assignment: a.Assignment, owed: a.Owed, version: a.Version, assignedAt: a.AssignedAt}
			l.updatedAt = a.UpdatedAt
			b.recovery.addLost(l)
		}
	}
}

// recoverRange requeues the unreported elements of a dead worker's range. It returns false until
// the states of the elements that were declared lost or dead have been saved.
func (p *planner) recoverRange(l lostUnit, w *worker) bool {
	a := p.b.arrays.get(l.unit)
	if a.Array == nil {
		return false
	}
	blameless := w.leaving || w.massFailure && l.assignment.Lost < task.SuspectLost
	a.Died(arrays.Loss{
		Unit: l.unit.Elements(), Assignment: l.assignment, Owed: l.owed, Blameless: blameless, MaxLost: p.b.unrunnable.maxLost,
		From: l.assignedAt, Updated: l.updatedAt, Until: p.b.clock.serviceNow(), Slots: w.reg.Slots,
	})
	if !a.IsSettled(l.unit.Elements()) {
		return false
	}
	p.deregister(w)
	a.moving++
	p.add(Move{Kind: Requeue, Unit: l.unit, From: l.worker, Version: l.version, Elements: l.unreportedName(a.numbering)})
	return true
}

// unreportedName formats the elements of a lost range as users write them, such as 42.10-20. It omits the elements
// that the worker has reported, unless it has reported all.
func (l lostUnit) unreportedName(numbering *task.Array) string {
	r := l.unit.Elements()
	if left := l.owed.Left(array.Unit{Range: r}); left.Len() > 0 {
		r = left
	}
	name := fmt.Sprintf("%s.%d", l.unit.Task.TaskID().Short(), numbering.Number(r.First))
	if r.Len() > 1 {
		name += fmt.Sprintf("-%d", numbering.Number(r.Last))
	}
	return name
}

// rangeMoved handles the result of an Assign or Requeue move for a range.
func (b *Board) rangeMoved(m Move, r *record, result Result) {
	a := b.arrays.markDirty(m.Unit)
	if r == nil {
		return
	}
	switch m.Kind {
	case Assign:
		a.assigning = max(0, a.assigning-1)
		if result == Done {
			b.assignmentCreated(&m, r)
			return
		}
		if a.Array != nil {
			a.Refused(m.Unit.Elements(), int(r.deaths))
		}
		w := b.workers.get(m.To)
		b.removeAssignment(w, m.Unit)
		b.removeRange(m.Unit, r)
		if result.BlamesWorker() {
			b.workers.pause(w, result)
		} else {
			b.reads.addUrgent(Question{Unit: m.Unit.whole()})
			a.parkedUntil = b.clock.now.Add(workerPause)
			a.invalidate()
		}
	case Requeue:
		a.moving = max(0, a.moving-1)
		b.units.setState(r, assigned)
		switch {
		case result == Done:
			if a.Array != nil {
				a.RecordDeath(m.Unit.Elements(), m.From, m.Zxid, b.clock.serviceNow())
				a.Returned(m.Unit.Elements())
			}
			w := b.workers.get(m.From)
			w.tally.Queued++
			b.removeAssignment(w, m.Unit)
		case a.Array != nil: // the worker reported more elements before it died
			a.Forget(m.Unit.Elements())
		}
		if r.holders == 0 { // a listing may already have shown that the range's assignment is gone
			b.removeRange(m.Unit, r)
		} else {
			b.reads.addIfOrphaned(m.Unit, r)
		}
	}
}

// An endRequest is a request to end array elements early, because they were cancelled, too many
// other elements have failed, or the array has expired. Waiting elements end immediately. Workers
// that hold affected elements get an [endOrder].
type endRequest struct {
	unit      Unit
	letter    array.Letter // the state code that the elements get
	directive Unit         // the control request to complete afterwards
	directed  bool         // the directive field is set; its zero value is task 0, which can be a request
	saves     int          // the argument for arrays.Array.IsSaved
	sent      bool         // every affected worker has been sent an endOrder
	sending   bool         // an EndElements move is in flight
}

// An endOrder tracks a znode that instructs a worker to end some array elements. The master creates
// the znode in the worker's assignment list. The worker deletes it once none of those elements is
// running.
type endOrder struct {
	listed bool      // a listing has contained the order
	since  time.Time // when the order was written or last listed
	zxid   int64     // of the write, or later; 0 if unknown
}

const (
	// orderGrace is how long to wait for a newly written [endOrder] to appear in a listing. After
	// that time, the worker is assumed to have executed and deleted the order.
	orderGrace = time.Second

	// listingGrace replaces orderGrace while the worker's latest listing is older than the order.
	listingGrace = 30 * time.Second

	// maxOrders is the maximum number of workers in one EndElements move.
	maxOrders = 90
)

func (w *worker) setOrder(u Unit, o endOrder) {
	if w.orders == nil {
		w.orders = make(map[Unit]endOrder)
	}
	w.orders[u] = o
	w.table.withOrders.set(w, true)
	w.changed()
}

func (w *worker) removeOrder(u Unit) {
	delete(w.orders, u)
	w.table.withOrders.set(w, len(w.orders) > 0)
	w.changed()
}

// addEndRequest queues a request, so that a later round sends its orders to the workers. If the
// element states are loaded, it also applies the request to them.
func (a *activeArray) addEndRequest(e endRequest) {
	if a.Array != nil {
		a.End(e.unit.Elements(), e.letter)
		e.saves = a.Saves()
	}
	a.endRequests = append(a.endRequests, e)
	a.dirty = true
}

// cancelElements cancels the elements in e.unit, unless the same request is already queued. The
// control request in e.directive completes once none of the elements is waiting or running.
func (t *arrayTable) cancelElements(e endRequest) {
	a := t.markDirty(e.unit)
	if !slices.ContainsFunc(a.endRequests, func(f endRequest) bool { return f.directed == e.directed && f.directive == e.directive }) {
		e.letter = array.Cancelled
		a.addEndRequest(e)
	}
}

// isRunning reports whether a worker has elements of an array that is not being cancelled.
func (t *arrayTable) isRunning(u Unit) bool {
	a := t.byTask[u.Task]
	return a != nil && a.ranges > 0 && !a.isCancelled()
}

// isCancelled reports whether a request to cancel the whole array is queued.
func (a *activeArray) isCancelled() bool {
	return slices.ContainsFunc(a.endRequests, func(e endRequest) bool { return e.letter == array.Cancelled && e.unit == allElements(e.unit) })
}

// executeEndRequests advances an array's [endRequest] list. It completes the requests that are
// finished, and sends an [endOrder] to each worker that the other requests affect.
func (p *planner) executeEndRequests(a *activeArray) {
	b := p.b
	a.endRequests = slices.DeleteFunc(a.endRequests, func(e endRequest) bool {
		if !e.sent || !a.IsSaved(e.unit.Elements(), e.saves) || b.workers.hasPendingOrder(e.unit, a) {
			return false
		}
		if r := b.units.get(e.directive); e.directed && r != nil && r.state == directive {
			p.add(Move{Kind: Confirm, Unit: e.directive})
		}
		return true
	})
	if a.assigning > 0 {
		return // an order to end elements must not reach a worker before their assignment does
	}
	for i := range a.endRequests {
		e := &a.endRequests[i]
		if e.sent || e.sending {
			continue
		}
		// Workers enforce the expiry themselves. An order would make them report the elements as cancelled.
		if to := b.workers.needingOrder(e.unit); len(to) > 0 && e.letter != array.Expired {
			e.sending = true
			a.moving++
			p.add(Move{Kind: EndElements, Unit: e.unit, Workers: to})
		} else {
			e.sent, a.dirty = true, true // Mark the array dirty here, because no move may follow whose result would do so.
		}
	}
}

// hasPendingOrder reports whether any worker has yet to execute an [endOrder] for the range u. An
// order that the master has not yet seen in the worker's assignment list counts as pending for
// orderGrace. In that case, hasPendingOrder sets a.due so that the array is checked again when
// orderGrace ends.
func (t *workerTable) hasPendingOrder(u Unit, a *activeArray) bool {
	for i := t.withOrders.len() - 1; i >= 0; i-- { // backward, because removeOrder may remove the worker
		w := t.withOrders.items[i]
		o, ok := w.orders[u]
		due := o.since.Add(orderGrace)
		isListingOld := w.zxid < o.zxid && t.clock.now.Before(o.since.Add(listingGrace))
		if isListingOld {
			due = t.clock.now.Add(orderGrace)
		}
		switch {
		case !ok:
		case o.listed:
			return true
		case !w.alive:
			a.due = t.clock.now.Add(orderGrace)
			return true
		case t.clock.now.Before(due):
			a.due = due
			return true
		default:
			w.removeOrder(u)
		}
	}
	return false
}

// overlaps reports whether two ranges have an element in common.
func (u Unit) overlaps(v Unit) bool { return u.Task == v.Task && u.From < v.To && v.From < u.To }

// holdsElements reports whether the worker is assigned any element of the range u.
func (w *worker) holdsElements(u Unit) bool {
	for v := range w.assigned {
		if v.overlaps(u) {
			return true
		}
	}
	return false
}

// needingOrder returns the workers that hold elements of the range u and have no [endOrder] for that
// range. A disconnected worker gets an order too, because it may return. It returns at most maxOrders workers.
func (t *workerTable) needingOrder(u Unit) (names []string) {
	for v, w := range t.rangesOf(u.Task) {
		if _, hasOrder := w.orders[u]; hasOrder || !v.overlaps(u) || slices.Contains(names, w.name) {
			continue
		}
		if names = append(names, w.name); len(names) == maxOrders {
			break
		}
	}
	slices.Sort(names)
	return names
}

// ordersSent handles the result of an EndElements move.
func (t *arrayTable) ordersSent(m Move, result Result, workers *workerTable) {
	a := t.markDirty(m.Unit)
	a.moving = max(0, a.moving-1)
	for i := range a.endRequests {
		if a.endRequests[i].unit == m.Unit {
			a.endRequests[i].sending = false
		}
	}
	if result != Done {
		a.dirty, a.due = false, t.clock.now.Add(workerPause)
		return
	}
	for _, name := range m.Workers {
		if w := workers.byName[name]; w != nil && !w.orders[m.Unit].listed { // A listing may arrive before the result.
			w.setOrder(m.Unit, endOrder{since: t.clock.now, zxid: m.Zxid})
		}
	}
}

// ordersListed updates a worker's [endOrder] entries from the latest listing of its assignments.
func (t *arrayTable) ordersListed(w *worker, present map[Unit]bool) {
	for u := range present {
		w.setOrder(u, endOrder{listed: true, since: t.clock.now})
	}
	for u, o := range w.orders {
		if !present[u] && o.listed {
			w.removeOrder(u)
			t.markDirty(u)
		}
	}
}
