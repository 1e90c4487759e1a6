package board

import (
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/master/arrays"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// An array waits in the line of its class as long as it has elements to give out. So what goes
// first, and what it needs, is decided for it as for any unit. Each time it gets a slot, that is
// for the next range of its elements, a unit of its own: see ranges.go.
//
// Which elements there are is read when the turn of the array comes, or if it has begun before, and
// read again at the end, or when anything went another way than was expected: the tree is right.

// running is an array that has begun, or is about to.
type running struct {
	*arrays.Array // nil: it has to be read

	reading  uint32 // numbers the times it was read
	asked    bool   // the question is open, or next to be asked
	parked   time.Time
	missing  int       // so many znodes the client has not created yet
	others   int       // and so many were there that are no parts
	since    time.Time // when one came last
	together int
	gave     time.Time // when a worker was given elements last; zero: not in this term

	units     int // ranges that workers have, or are being assigned
	assigning int // of these, the latter
	moving    int // other moves about its elements
	requests  []ending
	expired   bool      // in this term there has been a request because its time is over
	touched   bool      // something has happened
	due       time.Time // it is to be looked at again; zero: no need
}

// ending is a request to end some of an array's elements.
type ending struct {
	unit      Unit
	letter    array.Letter
	directive Unit // who asked for it; zero: nobody
	since     int  // see arrays.Array.IsSaved
	told      bool // the workers that have some of them
	sending   bool
}

// Saving is what a move writes of an array's elements.
type Saving = arrays.Write

// array returns what is known of the array that a unit is, or is of. It is added if need be.
func (b *Board) array(u Unit) *running {
	a := b.arrays[u.Task]
	if a == nil {
		a = &running{}
		b.arrays[u.Task] = a
	}
	return a
}

// touch has an array looked at in the next round.
func (b *Board) touch(u Unit) *running {
	a := b.array(u)
	a.touched = true
	return a
}

// resetArrays is for a new term, or the end of one: only what the lists of the workers say is kept.
func (b *Board) resetArrays() {
	for u, r := range b.units.ranges {
		if r.lists == 0 {
			b.units.delete(u)
			b.arrays[u.Task].units--
			continue
		}
		r.question, r.urgent, r.read, r.refusals, r.logged, r.state = 0, false, 0, 0, false, assigned
		b.countIn(r, 1)
	}
	for task, a := range b.arrays {
		if a.units == 0 {
			delete(b.arrays, task)
			continue
		}
		*a = running{units: a.units, touched: true}
	}
}

// tendArrays does what there is to do about the elements of arrays, but for assigning them.
func (p *planner) tendArrays() {
	b := p.b
	if len(b.arrays) == 0 {
		return
	}
	var touched []task.Seq
	for seq, a := range b.arrays {
		if at := b.alarmOf(a); a.touched || !at.IsZero() && !b.now.Before(at) {
			a.touched = true
			touched = append(touched, seq)
		}
	}
	slices.Sort(touched)
	for _, seq := range touched {
		if p.budget <= 0 {
			return // the others stay touched
		}
		b.arrays[seq].touched, b.arrays[seq].due = false, time.Time{}
		p.tend(Unit{Task: seq}, b.arrays[seq])
	}
}

// alarmOf returns when an array has to be looked at again, the zero time if there is no need: an answer
// or an outcome will come.
func (b *Board) alarmOf(a *running) (at time.Time) {
	soonest := func(next time.Time) {
		if !next.IsZero() && (at.IsZero() || next.Before(at)) {
			at = next
		}
	}
	soonest(a.due)
	if a.Array == nil && !a.asked {
		soonest(a.parked)
	}
	if a.Array != nil && a.moving == 0 {
		if next := a.Alarm(); !next.IsZero() {
			soonest(b.now.Add(next.Sub(b.serviceNow())))
		}
	}
	return at
}

// wakeForArrays asks for a Tick when one has to be looked at.
func (b *Board) wakeForArrays() {
	for _, a := range b.arrays {
		if a.touched {
			b.wakeAt(b.now)
		} else if at := b.alarmOf(a); !at.IsZero() {
			b.wakeAt(at)
		}
	}
}

// tend does so for one array.
func (p *planner) tend(u Unit, a *running) {
	b := p.b
	r := b.units.get(u)
	if r == nil || r.state == ended || r.state == deleted {
		if a.units == 0 {
			delete(b.arrays, u.Task)
		}
		return
	}
	if a.Array == nil {
		p.read(u, r, a)
		return
	}
	a.Resume(b.serviceNow())
	if a.TooManyFailed() {
		a.request(ending{unit: allOf(u), letter: array.Cancelled})
	}
	p.carryOutEndings(u, a)
	if a.moving == 0 {
		if w := a.Write(b.serviceNow()); w != nil {
			a.moving++
			p.add(Move{Kind: SaveElements, Unit: u, Saving: w})
		}
	}
	b.placeArray(u, r, a)
	if a.units+a.moving+len(a.requests) > 0 || !a.IsIdle() || r.state == moving || r.state == unclear || r.state == parked {
		return
	}
	if !a.IsOver() {
		if a.IsFresh() { // so it would be the same
			a.parked = b.now.Add(parkTime)
		}
		a.readAgain()
		p.read(u, r, a)
		return
	}
	counts := a.Counts()
	m := Move{Kind: EndArray, Unit: u, Attempt: int(r.attempts) + 1, Status: counts.Status(), Counts: counts.Encode()}
	m.Outcome = task.Outcome(m.Status)
	p.add(m)
}

// allOf returns all elements that an array may have as a unit.
func allOf(u Unit) Unit { return Unit{u.Task, 0, task.MaxElements} }

// elementsSaved: the tree has how elements stand, or somebody has changed it.
func (b *Board) elementsSaved(m Move, result Result) {
	a := b.touch(m.Unit)
	a.moving = max(0, a.moving-1)
	switch {
	case a.Array == nil:
	case result == Done:
		a.Written(b.serviceNow())
	default:
		a.readAgain()
		a.parked = b.now.Add(workerPause)
	}
}

// arrayEnded: an array has ended, or is gone. What workers have of it means nothing any more, and
// who asked to end elements gets an answer.
func (b *Board) arrayEnded(u Unit) {
	a := b.arrays[u.Task]
	if !u.IsRange() {
		delete(b.sizes, u.Task)
	}
	if a == nil || u.IsRange() {
		return
	}
	for _, w := range b.workers.sorted() {
		for _, v := range slices.SortedFunc(maps.Keys(w.assigned), Unit.compare) {
			if v.Task == u.Task && v.IsRange() {
				b.obsolete = append(b.obsolete, assignmentOf{v, w.name})
			}
		}
	}
	for _, e := range a.requests {
		b.requestAgain(e)
	}
	if a.Array, a.requests, a.touched = nil, nil, true; a.units == 0 {
		delete(b.arrays, u.Task)
	}
}
