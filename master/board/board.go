package board

import (
	"container/heap"
	"time"

	"github.com/mwqueue/mw/task"
)

// A Board is what a master knows of the tree, and what it makes of it. See the
// package's doc for who calls what.
//
// A Board is not safe for concurrent use; the loop of the master's role owns it.
type Board struct {
	limits  Limits
	leading bool

	began   time.Time // when the board was made
	service time.Time // the same moment by the service's clock; known in a term
	now     time.Time // as of the last Tick
	led     time.Time // when the term began for the board
	alarm   time.Time // the earliest time at which something has to be decided anew; zero: none
	retries schedule  // units that wait for a time
	later   later     // units that failed, and may not run yet
	expiry  later     // when units end that have not ended before

	units   records
	count   [stateCount]int
	classes classes
	workers workers

	rooms      []capacity // that workers had when classes were placed last, see [worker].room
	spareRooms []capacity // memory for the next
	spareMoves []Move     // memory in which moves are collected: they are large

	sharing uint32 // counts the rounds in which queues shared free slots
	looks   int    // how often a worker was looked at for a blocked class; for tests

	// The newest listings. An older one is not news.
	listing                            uint32 // numbers those of /tasks
	tasksZxid, workersZxid, assignZxid int64
	queuesZxid                         int64
	foreign                            int              // names under /tasks that are no task IDs
	roots                              map[string]int64 // the creation zxid of each root
	replaced                           bool             // a root was deleted, perhaps made again

	// What is to be asked, and what is to be done. An entry may be out of date: before it
	// is used the unit's state is checked.
	lastQuestion  uint32 // numbers the questions
	open          int    // questions that have no answer yet
	openLost      int    // of them, those about units of dead workers
	urgent        []Question
	orphans       []Question // the same about units of workers that have died
	orphansSorted bool       // the oldest unit first
	unclear       []Question
	arrivals      []span
	lastWaited    bool // the last unit that was read for the first time had not ended
	backlog       *backlog
	unchecked     []Unit // wait, as far as the standby knew; they may have ended before the term
	round         round  // of a standby

	lost         []lostUnit        // units of dead workers
	diedOn       map[Unit][]string // with which workers a unit was lost
	holds        map[Unit]hold     // of the units that are held, or have the znode that says whether
	unrunnable   []Unit            // wait, but can only be ended, see isUnrunnable
	expired      []Unit            // waited when their time was over
	obsolete     []assignmentOf    // assignments to remove
	directives   []request
	awaiting     map[Unit][]request // for the end of a unit that its worker was told to end
	arrays       map[task.Seq]*running
	sizes        map[task.Seq]int // of the arrays that have not ended, in elements
	unreadArrays []Unit           // their elements are to be read
	suspects     suspects
	reserved     reservation
	retention    retention
	pulse        pulse
	order        order
	specs        specs

	knew        []string // words in a spec's Requires that a master of this or an earlier term understood
	parksLogged int      // in this term
	news        []News
}

// Limits are the numbers of a master's configuration that the board decides by.
type Limits struct {
	Retention time.Duration // how long an ended task keeps its znodes
	Retain    int           // how many do
	MaxLost   int           // with how many workers a task may be lost before it is dead
	Knows     []string      // what the master understands in a spec's Requires
}

// New returns the board of a standby that knows nothing yet.
func New(l Limits, now time.Time) *Board {
	return &Board{
		limits:   l,
		began:    now.Add(-1), // so that clock is never 0
		now:      now,
		classes:  newClasses(l.Knows),
		workers:  workers{byName: make(map[string]*worker)},
		diedOn:   make(map[Unit][]string),
		holds:    make(map[Unit]hold),
		order:    newOrder(),
		awaiting: make(map[Unit][]request),
		backlog:  new(backlog),
		arrays:   make(map[task.Seq]*running),
		sizes:    make(map[task.Seq]int),
		roots:    make(map[string]int64),
	}
}

// Lead begins a term. Before it, the assignments and the workers must have been told as
// they are since the term began. What others may have changed before is not trusted: each
// unit is read once more before it is assigned. service is the time by the service's clock.
// knew has the words in a spec's Requires that a master of this or an earlier term
// understood.
func (b *Board) Lead(service time.Time, knew []string) {
	b.leading, b.knew, b.led = true, knew, b.now
	b.service = service.Add(-b.clock())
	b.reset()
	for _, w := range b.workers.sorted() {
		if !w.alive {
			if w.fell == 0 { // before this master was there
				b.workerFell(w)
			}
			b.readUnitsOfDead(w)
		}
		for u := range w.assigned {
			if r := b.units.get(u.whole()); r != nil && (r.state == ended || r.state == deleted) {
				b.obsolete = append(b.obsolete, assignmentOf{u, w.name})
			}
		}
	}
}

// StandBy ends a term: nothing of what it was doing goes on.
func (b *Board) StandBy() {
	b.leading = false
	b.reset()
	b.round = round{due: true}
}

// reset puts each unit where the lists of the workers say it is.
func (b *Board) reset() {
	b.classes.empty()
	b.classes.limits.forget()
	b.retries, b.suspects, b.reserved, b.parksLogged, b.specs = nil, suspects{}, reservation{}, 0, specs{}
	b.urgent, b.orphans, b.unclear, b.arrivals, b.unchecked = nil, nil, nil, nil, nil
	b.lost, b.unrunnable, b.expired, b.obsolete, b.directives, b.unreadArrays = nil, nil, nil, nil, nil, nil
	clear(b.awaiting)
	clear(b.holds)
	for _, w := range b.workers.sorted() {
		b.resetWorker(w)
	}
	b.count = [stateCount]int{}
	for u, r := range b.units.all() {
		r.question, r.urgent, r.refusals, r.logged = 0, false, 0, false
		if r.state != ended && r.state != deleted {
			if r.state == directive || len(b.unknownWords(r)) > 0 || b.classes.all[r.class].isArray {
				r.class = unread // what it asks of the master is not kept, nor which elements have ended
			}
			r.read, r.isNew = 0, false
			switch {
			case r.lists > 0:
				r.state = assigned
			case r.state == held && r.class != unread: // it is read anew, see nextUnchecked
			case r.state == behind && r.class != unread:
			case r.state != delayed:
				r.state = waiting
				b.join(u, r)
			}
			if r.lists == 0 && b.leading && r.class != unread {
				b.unchecked = append(b.unchecked, u)
			}
		}
		b.countIn(r, 1)
	}
	b.resetArrays()
	b.recountAssigned()
	unread := &b.classes.all[unread].waiting
	if b.classes.sort(); len(unread.units) > 0 {
		b.arrivals = []span{{unread.first(), unread.at(len(unread.units) - 1)}}
	}
	b.backlog = newBacklog(b.arrivals, b.clock())
	b.resetOrder()
	b.retention.reset(&b.units)
}

// Tick tells the time, before a round of facts, questions and moves.
func (b *Board) Tick(now time.Time) {
	b.now, b.alarm = now, time.Time{}
	if b.clock() > pulseAfter {
		b.pulse.tick(now, b.count[waiting]+b.count[unclear])
	}
	b.resume()
	b.expire()
	for len(b.retries) > 0 && b.retries[0].at <= b.clock() {
		a := heap.Pop(&b.retries).(appointment)
		switch r := b.units.get(a.unit); {
		case r == nil || r.state != a.state: // it has gone on meanwhile
		case r.state == parked:
			b.readAnew(a.unit, r, "")
		case r.state == ended: // it could not go into the history
			b.retention.add(overdue(a.unit))
		}
	}
}

// Alarm is when the board wants the next Tick at the latest; zero: never.
func (b *Board) Alarm() time.Time {
	if len(b.retries) > 0 {
		b.wakeAt(b.began.Add(b.retries[0].at))
	}
	b.wakeFor(b.later)
	if b.mayExpire() {
		b.wakeFor(b.expiry)
	}
	return b.alarm
}

// wakeAt asks for a Tick at that time at the latest.
func (b *Board) wakeAt(at time.Time) {
	if b.alarm.IsZero() || at.Before(b.alarm) {
		b.alarm = at
	}
}

// clock is the time since the board was made; never 0.
func (b *Board) clock() time.Duration { return b.now.Sub(b.began) }

// serviceNow is the time by the service's clock, by which znodes are stamped. It goes
// on evenly whatever is done to the clocks. Before its first term a board takes its own
// clock for it.
func (b *Board) serviceNow() time.Time {
	if b.service.IsZero() {
		return b.now
	}
	return b.service.Add(b.clock())
}

// schedule is a heap of units that wait for a time, the soonest first. What is to be
// done then follows from the unit's state, see [Board.Tick]. If that has changed meanwhile,
// it is nothing.
type schedule []appointment

type appointment struct {
	at    time.Duration // as Board.clock
	unit  Unit
	state state
}

func (s schedule) Len() int           { return len(s) }
func (s schedule) Less(i, j int) bool { return s[i].at < s[j].at }
func (s schedule) Swap(i, j int)      { s[i], s[j] = s[j], s[i] }
func (s *schedule) Push(a any)        { *s = append(*s, a.(appointment)) }
func (s *schedule) Pop() any {
	last := len(*s) - 1
	a := (*s)[last]
	*s = (*s)[:last]
	return a
}

// retryAfter has the unit dealt with after that time, if it is still in its present state.
func (b *Board) retryAfter(u Unit, r *record, after time.Duration) {
	heap.Push(&b.retries, appointment{b.clock() + after, u, r.state})
}

// News is something that an operator may want to know.
type News struct {
	Kind   NewsKind
	Worker string
	Task   task.ID // TaskNotDeleted, TaskParked
	Why    string  // TaskParked
	Count  int     // WorkerLeft: how many tasks it had
	Died   bool    // WorkerLeft: it has not ended by itself. Unknown if it had no tasks and its session has expired: false
	Tally  Tally   // TasksMoved
}

// NewsKind says what has happened.
type NewsKind uint8

// The kinds of news.
const (
	WorkerJoined   NewsKind = iota
	WorkerLeft              // its registration is gone
	TasksMoved              // all that a dead worker had
	WorkerRefuses           // nothing can be assigned to it
	TaskNotDeleted          // it cannot go into the history
	TaskParked              // something about it is refused; tried again later
)

// TakeNews returns the news since the last call.
func (b *Board) TakeNews() []News {
	news := b.news
	b.news = nil
	return news
}
