package board

import (
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/task"
)

// worker is what the board knows of one instance, dead or alive.
type worker struct {
	name string // the instance
	reg  task.Registration

	leaving   bool  // it says that it drains
	drained   bool  // people say so; reg.Draining is true for either
	drainZxid int64 // of what they said

	registered bool          // reg has been read
	said       string        // as what
	byHand     bool          // a person plays it
	inWorkers  bool          // is in /workers
	died       bool          // its process is gone for certain, whatever /workers says
	alive      bool          // is in /workers, and has not died
	seenAlive  bool          // has been in /workers, as far as we can tell
	hasList    bool          // is in /assign
	known      time.Duration // since then, as Board.clock

	assigned map[Unit]assignment // its list, and what is on the way there
	use      *use                // of these; nil: to be counted
	useAsOf  uint32              // classes.changes then
	listing  uint32              // numbers the listings of it
	zxid     int64               // of the newest
	foreign  int                 // names in it that are no units
	orders   map[Unit]ordered    // to end elements

	removalTried bool // of its list, since the last listing
	deregistered bool // or tried, in this term

	completed   rate      // of completions, for people
	rate        rate      // of completions, or higher if it could do more: see raiseRate
	pausedUntil time.Time // is given nothing before
	handedBack  int       // times in a row, although it had a free slot
	refused     int       // pauses in a row because nothing could be assigned to it

	// stopping holds for how long each unit that was cancelled while the worker had
	// it still takes a slot, the soonest first.
	stopping []time.Time

	tally   Tally         // of its units since it died
	fell    time.Duration // when that was, as Board.clock; 0: it has not
	inStorm bool          // many others died then, too

	room *capacity // that it had when classes were placed last; nil: it was not there, or has registered since

	suspect        Unit      // that it has
	suspectSince   time.Time // the worker has nothing else since then; zero: it has no suspect
	othersDueUntil time.Time // is given no suspect before, if others wait
}

// Tally counts what became of the tasks of a dead worker.
type Tally struct{ Reassigned, Queued, Dead int }

// assignment is one unit of one worker.
type assignment struct {
	listing uint32 // the last listing that had it
	since   uint32 // the last listing before the stage was entered
	stage   stage
	ahead   bool // given beyond the worker's slots

	cancelled bool // the worker was told to end it

	zxid int64 // created: listings as of an earlier one are without it; 0: not known
}

// stage says how much is known of an assignment.
//
//	creating ─► created ─► listed ─► gone
//	               └► missing ─┘
type stage uint8

const (
	creating stage = iota // the move is being carried out
	created               // and no listing has had it yet
	listed                // was in a listing
	missing               // a listing since was without it: being read
)

// assignmentOf names the assignment of a unit to a worker.
type assignmentOf struct {
	unit   Unit
	worker string
}

// workers are all that the board knows of.
type workers struct {
	byName map[string]*worker
	order  []*worker // by name; nil when it must be made anew
}

func (ws *workers) sorted() []*worker {
	if ws.order == nil {
		ws.order = slices.SortedFunc(maps.Values(ws.byName), func(a, c *worker) int { return strings.Compare(a.name, c.name) })
	}
	return ws.order
}

// worker returns what is known of an instance, adding it if need be.
func (b *Board) worker(name string) *worker {
	w := b.workers.byName[name]
	if w == nil {
		w = &worker{name: name, assigned: make(map[Unit]assignment), known: b.clock()}
		b.workers.byName[name], b.workers.order = w, nil
	}
	return w
}

// removeIfGone forgets a worker of which nothing is left in the tree.
func (b *Board) removeIfGone(w *worker) {
	if !w.inWorkers && !w.hasList && len(w.assigned) == 0 && b.workers.byName[w.name] == w {
		delete(b.workers.byName, w.name)
		b.workers.order = nil
	}
}

// resetWorker keeps of a worker what the tree says, and of its units those that its
// list has.
func (b *Board) resetWorker(w *worker) {
	w.pausedUntil, w.refused, w.tally, w.removalTried, w.deregistered = time.Time{}, 0, Tally{}, false, false
	w.suspectSince, w.othersDueUntil, w.stopping, w.room, w.use = time.Time{}, time.Time{}, nil, nil, nil
	for u, a := range w.assigned {
		if a.stage == creating || a.listing != w.listing {
			b.removeAssignment(w, u)
		}
	}
}

// assignmentFound takes in a unit that the tree shows in the list of a worker, where
// the board has not put it.
func (b *Board) assignmentFound(w *worker, u Unit) {
	r := b.units.get(u)
	if r == nil {
		r = b.add(u)
	}
	r.lists++
	b.countAssigned(w, r, 1)
	w.seenAlive = true // it was alive when it was assigned the unit
	switch r.state {
	case waiting, unclear, directive, delayed, held, behind, parked:
		b.setState(r, assigned)
	}
	whole := b.units.get(u.whole())
	switch {
	case whole != nil && (whole.state == ended || whole.state == deleted):
		b.obsolete = append(b.obsolete, assignmentOf{u, w.name})
	case !w.alive:
		b.askSoon(Question{Unit: u, Worker: w.name})
	}
}

// assignmentSent counts a unit as the worker's while the move is being carried out.
func (b *Board) assignmentSent(name string, u Unit) {
	w := b.worker(name)
	if _, ok := w.assigned[u]; !ok {
		b.countAssigned(w, b.units.get(u), 1)
	}
	w.assigned[u] = assignment{since: w.listing, stage: creating, ahead: len(w.assigned)+b.slotsStopping(w) >= w.reg.Slots}
}

// assignmentCreated: the move was carried out, at that zxid if it is not 0. A listing that came meanwhile
// may have had the unit, or may be from after it was reported.
func (b *Board) assignmentCreated(name string, u Unit, zxid int64) {
	w := b.worker(name)
	a, ok := w.assigned[u]
	r := b.units.get(u)
	if !ok || a.stage != creating || r == nil {
		return
	}
	r.lists++
	w.refused = 0
	a.stage, a.zxid = created, zxid
	news := w.listing != a.since
	if news && a.listing == w.listing {
		a.stage = listed
	}
	w.assigned[u] = a
	if news && a.stage == created {
		b.assignmentUnlisted(w, u)
	}
	if !w.alive {
		b.askSoon(Question{Unit: u, Worker: name})
	}
}

// assignmentUnlisted: the newest listing is without a unit that was created and in no listing yet. Either
// the listing is older, or the unit has come and gone.
func (b *Board) assignmentUnlisted(w *worker, u Unit) {
	switch zxid := w.assigned[u].zxid; {
	case zxid == 0:
		b.assignmentMissing(w, u)
	case w.zxid >= zxid:
		b.assignmentGone(w, u)
	}
}

// assignmentMissing has it read whether the worker still has the unit.
func (b *Board) assignmentMissing(w *worker, u Unit) {
	a := w.assigned[u]
	a.stage, a.since = missing, w.listing
	w.assigned[u] = a
	b.unclear = append(b.unclear, Question{Unit: u, Worker: w.name, ahead: a.ahead})
}

// isMissing reports whether the question is about an assignment that is missing.
func (b *Board) isMissing(q Question) bool {
	w := b.workers.byName[q.Worker]
	return w != nil && w.assigned[q.Unit].stage == missing
}

// missingRead takes in whether a worker still has a unit that was missing. It reports
// whether the unit is the worker's no more.
func (b *Board) missingRead(q Question, there bool) (gone bool) {
	if !b.isMissing(q) {
		return false
	}
	w := b.workers.byName[q.Worker]
	a := w.assigned[q.Unit]
	switch {
	case !there:
		b.removeAssignment(w, q.Unit)
		return true
	case a.since != w.listing: // there was another listing without it meanwhile
		b.assignmentMissing(w, q.Unit)
	default:
		a.stage = created // a listing with it will come
		w.assigned[q.Unit] = a
	}
	return false
}

// assignmentGone: the unit is no longer in the worker's list.
func (b *Board) assignmentGone(w *worker, u Unit) {
	a := w.assigned[u]
	r := b.removeAssignment(w, u)
	if r != nil && r.lists == 0 && r.state == assigned {
		b.setState(r, unclear)
		b.unclear = append(b.unclear, Question{Unit: u, Worker: w.name, ahead: a.ahead})
	}
}

// removeAssignment takes the unit off the worker's list. It returns the unit's record.
func (b *Board) removeAssignment(w *worker, u Unit) *record {
	r := b.units.get(u)
	a, ok := w.assigned[u]
	if !ok {
		b.leftOfDead(w) // the list without it may have come before the result of the move
		return r
	}
	delete(w.assigned, u)
	if r != nil {
		b.countAssigned(w, r, -1)
	}
	b.suspectLeft(w, u)
	if a.cancelled {
		b.cancelledLeft(u)
	}
	if a.stage != creating && r != nil {
		r.lists--
		if r.lists == 0 && r.listing != b.listing && (r.state == ended || r.state == deleted) {
			b.remove(u, r) // the listings of /tasks are without it
		}
	}
	if u.IsRange() && r != nil && r.lists == 0 && r.state != moving {
		b.rangeLeft(u, r)
	}
	b.leftOfDead(w)
	return r
}

// leftOfDead tells what became of a dead worker's units once it has none.
func (b *Board) leftOfDead(w *worker) {
	if w.alive || len(w.assigned) > 0 {
		return
	}
	if w.tally != (Tally{}) {
		b.news = append(b.news, News{Kind: TasksMoved, Worker: w.name, Tally: w.tally})
		w.tally = Tally{}
	}
	b.removeIfGone(w)
}

// workersWith yields the workers in whose lists the unit is, by name.
func (b *Board) workersWith(u Unit, r *record) iter.Seq[*worker] {
	return func(yield func(*worker) bool) {
		if r.lists == 0 {
			return
		}
		for _, w := range b.workers.sorted() {
			if a, ok := w.assigned[u]; ok && a.stage != creating && !yield(w) {
				return
			}
		}
	}
}

// ByHand yields the units of the living workers that people play.
func (b *Board) ByHand() iter.Seq[Unit] {
	return func(yield func(Unit) bool) {
		for _, w := range b.workers.sorted() {
			if !w.byHand || !w.alive {
				continue
			}
			for u, a := range w.assigned {
				if a.stage != creating && !yield(u) {
					return
				}
			}
		}
	}
}
