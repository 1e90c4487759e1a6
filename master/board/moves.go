package board

import (
	"time"

	"github.com/mwqueue/mw/internal/placement"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Move is one thing to do to the tree: a few changes that are made together or not
// at all.
type Move struct {
	Kind    Kind
	Unit    Unit
	From    string      // the worker whose assignment is deleted
	To      string      // the worker that is assigned the unit
	Attempt int         // Assign: the attempt to come; else the one that has ended
	Lost    int         // with To: how many attempts were lost before, if the worker wants to know
	Waited  int64       // with To: for how many seconds the task had waited, if this is its first attempt
	Spec    task.Inline // with To: the task's spec, so that the worker need not read it; may be missing

	// Outcome is how the attempt ended whose worker died. Empty: it was not started, and
	// the next one has its number. The assignment is deleted at that Version, as it was
	// read.
	Outcome task.Outcome
	Charged int // that many attempts count against the task's retries; this one does not
	Deaths  int // that many workers died with the task, with this one
	Version int32

	Starts []byte // with To: the starts that limits count from then on, see [task.Started]

	Letters array.Letters // Assign: how the elements of a range stood, as in [array.Owed]
	Saving  *Saving       // SaveElements: what to write
	Workers []string      // EndElements: they get the order to end the elements that are the Unit
	Counts  []byte        // EndArray: see [task.Attempt].Elements

	Directive Unit        // Cancel, CancelRunning, Hold, Release: who asked for it; all but CancelRunning write its status, too
	HoldSaid  bool        // Hold, Release: there is a znode already that says whether the unit is held
	Renamed   bool        // From's assignment has the name that CancelRunning gives it
	Status    task.Status // Retire: how the task ended, if the board knows. EndArray: its final state
	Ended     time.Time   // with Status: when, by the service's clock
	Because   Unit        // Skip: the unit that ended in the wrong way
	Zxid      int64       // with To, in a move that was carried out: of that write, if it is known
	Why       string      // Refuse, Skip: for people. In a move that failed: what the service said
}

// Kind says what a move does.
type Kind uint8

// The kinds of moves. The package master draws what each writes.
const (
	Assign        Kind = iota // a waiting unit to a worker
	Reassign                  // from a dead worker to another
	Requeue                   // from a dead worker to its line: nobody has room, or it has to run alone
	EndDead                   // it was lost too often; it waits, or is with a dead worker
	EndLost                   // it is with a dead worker, and must not run again
	EndExpired                // it waits, and its time is over
	Unassign                  // an assignment that has no meaning any more
	RemoveList                // the empty list of a dead worker
	Deregister                // a worker that died before its session has ended
	Cancel                    // by directive, a unit that waits, or whose worker knows no cancels
	CancelRunning             // by directive: the worker that has the unit is to end it, and to report that
	CancelLost                // a worker died that was to end the unit
	Confirm                   // a directive to cancel what is cancelled
	Refuse                    // a directive that cannot be carried out, or a task that nobody here understands
	Hold                      // by directive: the unit is not assigned until it is released
	Release                   // by directive
	Skip                      // it comes after a unit that ended in the wrong way
	SaveElements              // how the elements of an array stand, and what workers have reported goes
	EndElements               // workers are to end elements, whatever ranges they have them in
	EndArray                  // all elements have ended
	Retire                    // a task that ended long enough ago: it goes into the history
	TrimHistory               // what is too old in the history is deleted
)

// kindNames are part of GET /api/board.
var kindNames = [...]string{
	Assign: "assign", Reassign: "reassign", Requeue: "queue again", EndDead: "dead", EndLost: "lost", EndExpired: "expired", Unassign: "drop",
	RemoveList: "dismiss", Deregister: "deregister", Cancel: "cancel", CancelRunning: "cancel running", CancelLost: "cancel", Confirm: "confirm", Refuse: "refuse",
	Hold: "hold", Release: "release", Skip: "skip", SaveElements: "save elements", EndElements: "end elements", EndArray: "end array", Retire: "forget", TrimHistory: "trim history",
}

// Ending returns the final state that such a move gives a unit for which the master has no
// other use. It is empty for kinds that do something else.
func (k Kind) Ending() task.Status {
	switch k {
	case EndDead:
		return task.StatusDead
	case EndLost:
		return task.StatusLost
	case EndExpired:
		return task.StatusExpired
	}
	return ""
}

// String names the kind for people.
func (k Kind) String() string { return kindNames[k] }

// HasUnit reports whether the moves of that kind are about a unit.
func (k Kind) HasUnit() bool { return k != RemoveList && k != Deregister && k != TrimHistory }

// FollowsDeath reports whether the moves of that kind are made because a worker has died.
func (k Kind) FollowsDeath() bool {
	return k == Reassign || k == Requeue || k == EndDead || k == EndLost || k == CancelLost || k == Deregister
}

// Cost returns about how many changes to the tree the move takes.
func (m Move) Cost() int {
	switch m.Kind {
	case SaveElements:
		return 3 + len(m.Saving.Parts) + len(m.Saving.Blocks)
	case EndElements:
		return len(m.Workers)
	case Reassign, EndDead, EndLost, CancelLost, Hold, Release:
		return 4
	case Cancel:
		return 5
	}
	return 2
}

// Moves returns what to do now, the most pressing first, up to about that cost. Each
// move has to be carried out or not, and [Board.MoveEnded] told which.
func (b *Board) Moves(cost int) []Move {
	b.classes.sort()
	p := planner{b: b, budget: cost, moves: b.spareMoves}
	if b.count[waiting]+b.count[directive]+len(b.lost)+len(b.arrays) > 0 { // else nothing needs a worker
		p.capacities = b.capacities()
	}
	p.shareLimits()
	p.carryOutDirectives()
	p.tendArrays()
	p.takeFromDead()
	p.endUnrunnable()
	p.endExpired()
	p.skip()
	p.assignSuspects()
	p.reserve()
	p.assignWaiting()
	p.unassign()
	p.removeLists()
	b.wakeForArrays()
	moves := append([]Move(nil), p.moves...)
	clear(p.moves)
	b.spareMoves = p.moves[:0]
	return moves
}

// planner collects the moves of one call.
type planner struct {
	b          *Board
	capacities []capacity // less what the moves take
	budget     int
	moves      []Move
}

// add makes a move. Until its outcome is told the unit is moving, and the worker it
// goes to has a place less.
func (p *planner) add(m Move) {
	p.moves = append(p.moves, m)
	p.budget -= m.Cost()
	if r := p.b.units.get(m.Unit); r != nil && m.Kind != Unassign && m.Kind != SaveElements && m.Kind != EndElements && m.Kind.HasUnit() {
		p.b.setState(r, moving)
	}
	if m.To != "" {
		p.b.assignmentSent(m.To, m.Unit)
	}
}

// assignWaiting assigns the units of all classes, by turns those of each queue, and each class
// strictly the oldest first. A class whose oldest cannot be placed now does not hold up the
// others. What is being read does, for the moment that takes.
func (p *planner) assignWaiting() {
	b := p.b
	if p.budget <= 0 || !p.someRoom() {
		return
	}
	p.reopen()
	defer p.keepRooms()
	first := b.oldestUnread()
	ss := b.shares(b.turns(b.withOthers(), others))
	for p.budget > 0 && p.someRoom() {
		s := ss.next()
		if s == nil {
			return
		}
		c, u := s.turns[0], s.turns[0].line.first()
		if c.priority <= 0 && first != nil && first.compare(u) < 0 {
			return
		}
		if c.isArray && !p.isReady(u, b.units.get(u)) {
			s.turns = s.turns[1:] // for the moment that it takes to read it
			continue
		}
		i := choose(p.capacities, c.class, b.workersToAvoid(u, ""))
		if i < 0 || c.isArray && p.capacities[i].free == 0 {
			if i < 0 && c.mayStart() {
				p.block(c.class)
			}
			s.turns = s.turns[1:]
			continue
		}
		r := b.units.get(u)
		if !b.isFresh(r) {
			if !r.beingRead() { // it was fresh when the cursor passed
				c.line.cursor = 0
				b.askSoon(Question{Unit: u, Read: b.firstReading(r), soon: true})
			}
			return
		}
		p.assign(u, r, i)
		s.turns, s.usage = b.placed(s.turns), s.queue.usage(b.clock())
	}
}

// keepSlotFor has nothing assigned ahead to workers that lack only a slot for a unit of that class.
// What needs something waits for a free slot, and there would be none while others queue for it.
// What needs more than others do has [planner.reserve] for that.
func (p *planner) keepSlotFor(of *class) {
	if len(of.demand.Needs) == 0 || of.demand.Slots() > 1 {
		return
	}
	for i := range p.capacities {
		if c := &p.capacities[i]; c.ahead > 0 && c.canRun(of) && c.left.Covers(of.demand.Needs) {
			c.ahead = 0
		}
	}
}

func (p *planner) someRoom() bool {
	for i := range p.capacities {
		if p.capacities[i].some() {
			return true
		}
	}
	return false
}

// assign gives a unit to a worker, by its index in capacities.
func (p *planner) assign(u Unit, r *record, i int) {
	if p.b.classes.all[r.class].isArray {
		p.assignElements(u, r, i)
		return
	}
	m := Move{Kind: Assign, Unit: u, Attempt: int(r.attempts) + 1, Spec: p.b.specs.of[u]}
	p.b.specs.drop(u)
	p.send(&m, i, int(r.lost))
	p.add(m)
}

// send has a move go to a worker. A suspect has the worker for itself.
func (p *planner) send(m *Move, i, lost int) {
	c, of := &p.capacities[i], p.b.classes.all[p.b.units.get(m.Unit).class]
	c.take(of)
	p.served(c, of)
	m.To = c.worker
	if m.Attempt <= 1 {
		m.Waited = int64(p.b.waited(m.Unit.whole()) / time.Second)
	}
	p.takeLimits(m)
	w := c.of
	if w.reg.Marks {
		m.Lost = lost
	}
	if placement.IsSuspect(lost) {
		c.free, c.ahead, c.hasSuspect = 0, 0, true
		p.b.suspectAssigned(w, m.Unit)
	}
}

// unassign deletes assignments of units that have ended, are deleted, or are with
// another worker.
func (p *planner) unassign() {
	b := p.b
	for p.budget > 0 && len(b.obsolete) > 0 {
		n := b.obsolete[0]
		b.obsolete = b.obsolete[1:]
		if w := b.workers.byName[n.worker]; w != nil {
			if a, ok := w.assigned[n.unit]; ok && a.stage != creating {
				p.add(Move{Kind: Unassign, Unit: n.unit, From: n.worker, Renamed: a.cancelled})
			}
		}
	}
}
