package board

import (
	"slices"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Elements end before their time when somebody cancels them, when too many others have failed, or
// when the time of the array is over. Those that wait end at once. The workers that have some get an
// order, which they delete when none of these runs any more.

// ordered is an order to end elements in the list of a worker.
type ordered struct {
	listed bool
	since  time.Time // the board knows of it
}

// orderTime is how long the list of a worker may be without an order that was written, before that
// counts as carried out.
const orderTime = time.Second

// ordersListed takes in which orders are in the list of a worker.
func (b *Board) ordersListed(w *worker, there map[Unit]bool) {
	for u := range there {
		if w.orders == nil {
			w.orders = make(map[Unit]ordered)
		}
		w.orders[u] = ordered{listed: true, since: b.now}
	}
	for u, o := range w.orders {
		if !there[u] && o.listed {
			delete(w.orders, u)
			b.touch(u)
		}
	}
}

// isOrdered reports whether some worker still has an order.
func (b *Board) isOrdered(u Unit) bool {
	for _, w := range b.workers.byName {
		o, ok := w.orders[u]
		switch due := o.since.Add(orderTime); {
		case !ok:
		case o.listed:
			return true
		case b.now.Before(due):
			b.array(u).due = due
			return true
		default:
			delete(w.orders, u)
		}
	}
	return false
}

// request notes that elements are to end.
func (a *running) request(e ending) {
	if a.Array != nil {
		a.End(e.unit.Elements(), e.letter)
		e.since = a.Saves()
	}
	a.requests = append(a.requests, e)
	a.touched = true
}

// endElements takes in a directive to cancel elements, or a whole array that has begun. It is
// answered once none of them waits or runs.
func (b *Board) endElements(d *request, u Unit) {
	d.awaits = true
	a := b.touch(u)
	if !slices.ContainsFunc(a.requests, func(e ending) bool { return e.directive == d.unit }) {
		a.request(ending{unit: u, letter: array.Cancelled, directive: d.unit})
	}
}

// requestAgain: an array has ended in which elements were to end.
func (b *Board) requestAgain(e ending) {
	if r := b.units.get(e.directive); r != nil && r.state == directive {
		b.directives = append(b.directives, request{unit: e.directive, verb: task.ControlCancel, target: task.ID(e.unit.Name())})
	}
}

// carryOutEndings sends the orders, and answers those who asked.
func (p *planner) carryOutEndings(u Unit, a *running) {
	b := p.b
	a.requests = slices.DeleteFunc(a.requests, func(e ending) bool {
		if !e.told || !a.IsSaved(e.unit.Elements(), e.since) || b.isOrdered(e.unit) {
			return false
		}
		if r := b.units.get(e.directive); e.directive != (Unit{}) && r != nil && r.state == directive {
			p.add(Move{Kind: Confirm, Unit: e.directive})
		}
		return true
	})
	if a.assigning > 0 {
		return // workers must not get an order before what it is about
	}
	for i := range a.requests {
		e := &a.requests[i]
		if e.told || e.sending {
			continue
		}
		if to := b.owing(e.unit); len(to) > 0 {
			e.sending = true
			a.moving++
			p.add(Move{Kind: EndElements, Unit: e.unit, Workers: to})
		} else {
			e.told, a.touched = true, true // if nothing is to be saved, no outcome will come to touch it
		}
	}
}

// ordersMax is how many workers get an order together.
const ordersMax = 90

// owing returns the workers that have some of the elements, and no order to end them.
func (b *Board) owing(u Unit) (names []string) {
	for _, w := range b.workers.sorted() {
		if _, isTold := w.orders[u]; isTold || !w.alive {
			continue
		}
		for v := range w.assigned {
			if v.Task == u.Task && v.IsRange() && v.From < u.To && u.From < v.To {
				names = append(names, w.name)
				break
			}
		}
		if len(names) == ordersMax {
			break
		}
	}
	return names
}

// ordersSent: the workers have the orders, or some worker is not there any more.
func (b *Board) ordersSent(m Move, result Result) {
	a := b.touch(m.Unit)
	a.moving = max(0, a.moving-1)
	for i := range a.requests {
		if a.requests[i].unit == m.Unit {
			a.requests[i].sending = false
		}
	}
	if result != Done {
		a.touched, a.due = false, b.now.Add(workerPause)
		return
	}
	for _, name := range m.Workers {
		if w := b.workers.byName[name]; w != nil {
			if w.orders == nil {
				w.orders = make(map[Unit]ordered)
			}
			w.orders[m.Unit] = ordered{since: b.now}
		}
	}
}
