package board

import (
	"cmp"
	"slices"
	"time"

	"github.com/mwqueue/mw/master/arrays"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A range of array elements has a record only while it is assigned or being assigned. The outcomes of its
// elements arrive separately, in the workers' reports.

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

// assignElements assigns an array's next range to the worker at p.capacities[i].
func (p *planner) assignElements(u Unit, r *record, i int) {
	b := p.b
	a, c := b.arrays.get(u), b.classes.of(r)
	if a.Array == nil {
		b.units.setState(r, dispatched) // until the element states are loaded
		a.dirty = true
		return
	}
	next, ok := a.Next(c.maxStarts(), p.slotsFor(c, a.maxRanges))
	if !ok {
		b.arrays.updateQueue(u, r, a)
		return
	}
	v := unitOf(array.Unit{Task: u.Task, Range: next.Range})
	if b.units.get(v) != nil { // an earlier assignment of the same range is still listed
		a.Refused(next.Range, next.Lost)
		b.units.setState(r, dispatched)
		return
	}
	vr := b.add(v)
	vr.readAt, vr.deaths = b.clock.elapsed(), uint16(next.Lost)
	a.assigning++
	a.lastAssigned = b.clock.now
	m := Move{Kind: Assign, Unit: v, Letters: next.Letters, Spec: b.specs.byUnit[u]}
	p.bind(&m, i, next.Lost)
	p.add(m)
	b.arrays.updateQueue(u, r, a)
}

// slotsFor returns how many units of the class the eligible workers can run concurrently, capped at limit
// if that is not 0.
func (p *planner) slotsFor(of *class, limit int) (slots int) {
	for i := range p.capacities {
		if c := &p.capacities[i]; c.canRun(of) {
			slots += max(c.reg.Slots, 1) / max(of.demand.Slots(), 1)
		}
	}
	return min(slots, cmp.Or(limit, slots))
}

// removeRange deletes the record of a range that no worker holds. It is idempotent.
func (b *Board) removeRange(u Unit, r *record) {
	if r.state != deleted {
		b.units.setState(r, deleted)
		b.remove(u, r)
	}
}

// rangeRead handles the read of a range. The read provides the range's class and, if its worker is dead,
// the unreported elements.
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
		if id, ok := b.classes.intern(a.Spec); ok {
			b.units.markRead(r, id)
		}
		r.deaths = uint16(min(a.Assignment.Lost, b.unrunnable.maxLost))
		if _, has := w.assigned[q.Unit]; has && !w.alive {
			l := lostUnit{assignmentKey: assignmentKey{q.Unit, q.Worker}, assignment: a.Assignment, owed: a.Owed, version: a.Version}
			b.recovery.lost = append(b.recovery.lost, l)
		}
	}
}

// recoverRange requeues the unreported elements of a dead worker's range. It returns false until the lost
// and dead elements have been saved.
func (p *planner) recoverRange(l lostUnit, w *worker) bool {
	a := p.b.arrays.get(l.unit)
	if a.Array == nil {
		return false
	}
	blameless := w.massFailure && l.assignment.Lost < task.SuspectLost
	a.Died(arrays.Loss{
		Unit: l.unit.Elements(), Assignment: l.assignment, Owed: l.owed, Blameless: blameless, MaxLost: p.b.unrunnable.maxLost,
	})
	if !a.IsSettled(l.unit.Elements()) {
		return false
	}
	p.deregister(w)
	a.moving++
	p.add(Move{Kind: Requeue, Unit: l.unit, From: l.worker, Version: l.version})
	return true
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
				a.Returned(m.Unit.Elements())
			}
			w := b.workers.get(m.From)
			w.tally.Queued++
			b.removeAssignment(w, m.Unit)
		case a.Array != nil: // the worker reported more elements before it died
			a.Forget(m.Unit.Elements())
		}
		if r.holders == 0 { // the listing without the range may have arrived first
			b.removeRange(m.Unit, r)
		} else {
			b.reads.addIfOrphaned(m.Unit, r)
		}
	}
}

// An endRequest ends array elements early: they were cancelled, too many other elements have failed, or
// the array has expired. Waiting elements end immediately. Workers that hold affected elements get an
// [endOrder].
type endRequest struct {
	unit      Unit
	letter    array.Letter // the state code that the elements get
	directive Unit         // the control request to complete afterwards; zero if there is none
	saves     int          // see arrays.Array.IsSaved
	sent      bool         // all affected workers have their orders
	sending   bool         // an EndElements move is in flight
}

// An endOrder is a znode in a worker's assignment list that orders it to end elements. The worker deletes
// the znode once none of those elements is running.
type endOrder struct {
	listed bool      // a listing has contained the order
	since  time.Time // when the order was written or last listed
}

const (
	// orderGrace is how long a written order may be absent from the listings before it counts as executed.
	orderGrace = time.Second

	// maxOrders is the maximum number of workers in one EndElements move.
	maxOrders = 90
)

func (w *worker) setOrder(u Unit, o endOrder) {
	if w.orders == nil {
		w.orders = make(map[Unit]endOrder)
	}
	w.orders[u] = o
}

// addEndRequest applies a request to the element states, if they are loaded, and queues its orders.
func (a *activeArray) addEndRequest(e endRequest) {
	if a.Array != nil {
		a.End(e.unit.Elements(), e.letter)
		e.saves = a.Saves()
	}
	a.endRequests = append(a.endRequests, e)
	a.dirty = true
}

// cancelElements cancels elements on behalf of a control request. The request completes once none of the
// elements is waiting or running.
func (t *arrayTable) cancelElements(elements, request Unit) {
	a := t.markDirty(elements)
	if !slices.ContainsFunc(a.endRequests, func(e endRequest) bool { return e.directive == request }) {
		a.addEndRequest(endRequest{unit: elements, letter: array.Cancelled, directive: request})
	}
}

// executeEndRequests completes the array's finished end requests, and sends the orders for the others.
func (p *planner) executeEndRequests(a *activeArray) {
	b := p.b
	a.endRequests = slices.DeleteFunc(a.endRequests, func(e endRequest) bool {
		if !e.sent || !a.IsSaved(e.unit.Elements(), e.saves) || b.workers.hasPendingOrder(e.unit, a) {
			return false
		}
		if r := b.units.get(e.directive); e.directive != (Unit{}) && r != nil && r.state == directive {
			p.add(Move{Kind: Confirm, Unit: e.directive})
		}
		return true
	})
	if a.assigning > 0 {
		return // an order must not reach a worker before the range that it refers to
	}
	for i := range a.endRequests {
		e := &a.endRequests[i]
		if e.sent || e.sending {
			continue
		}
		if to := b.workers.needingOrder(e.unit); len(to) > 0 {
			e.sending = true
			a.moving++
			p.add(Move{Kind: EndElements, Unit: e.unit, Workers: to})
		} else {
			e.sent, a.dirty = true, true // if there is nothing to save, no move result will mark the array dirty
		}
	}
}

// hasPendingOrder reports whether any worker has yet to execute its order for the elements u of array a.
// If an order has not been listed yet, it sets a.due to the end of the grace period.
func (t *workerTable) hasPendingOrder(u Unit, a *activeArray) bool {
	for _, w := range t.byName {
		o, ok := w.orders[u]
		switch due := o.since.Add(orderGrace); {
		case !ok:
		case o.listed:
			return true
		case t.clock.now.Before(due):
			a.due = due
			return true
		default:
			delete(w.orders, u)
		}
	}
	return false
}

// needingOrder returns up to maxOrders live workers that hold some of the elements u but have no order for them.
func (t *workerTable) needingOrder(u Unit) (names []string) {
	for _, w := range t.sorted() {
		if _, hasOrder := w.orders[u]; hasOrder || !w.alive {
			continue
		}
		for v := range w.assigned {
			if v.Task == u.Task && v.IsRange() && v.From < u.To && u.From < v.To {
				names = append(names, w.name)
				break
			}
		}
		if len(names) == maxOrders {
			break
		}
	}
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
		if w := workers.byName[name]; w != nil {
			w.setOrder(m.Unit, endOrder{since: t.clock.now})
		}
	}
}

// ordersListed updates a worker's orders from its latest listing.
func (t *arrayTable) ordersListed(w *worker, present map[Unit]bool) {
	for u := range present {
		w.setOrder(u, endOrder{listed: true, since: t.clock.now})
	}
	for u, o := range w.orders {
		if !present[u] && o.listed {
			delete(w.orders, u)
			t.markDirty(u)
		}
	}
}
