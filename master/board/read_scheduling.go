package board

import (
	"cmp"
	"slices"
	"time"

	"github.com/mwqueue/mw/master/internal/arrays"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Question is a request to read the state of one unit. The caller must not answer it from data
// that was read before [Board.Questions] returned it.
type Question struct {
	Unit   Unit
	Worker string  // if set, also check whether this worker has an assignment for the unit
	Read   Reading // which znodes to read
	Owing  []Owing // for an Elements read, the array's ranges that are assigned to workers

	// CountRetries extends an EndOnly read: the answer describes the task together with its retries.
	CountRetries bool

	// Attempt, if positive, is the number of an attempt to read if the unit has finished.
	Attempt int

	check      *outcomeCheck // the conditions that a CountRetries read decides
	id         uint32        // sequence number
	orderTerm  int           // see orderFailures.term
	prefetched bool          // the unit was assigned in excess of the worker's slots
	soon       bool          // the unit is about to be assigned
	orphan     bool          // the worker in the Worker field is dead
	backlog    *backlog      // the backlog for which the unit is read, or nil
}

// Owing is an assigned range of elements, together with its worker.
type Owing struct {
	Worker string
	Unit   Unit
}

// Reading is a read strategy. It selects the znodes that most likely answer a question with the fewest reads.
type Reading uint8

// The read strategies.
const (
	StatusFirst Reading = iota // the unit has probably finished: read its status, then continue as SpecFirst
	SpecFirst                  // the unit is probably waiting: read its spec, then its attempts if there are any
	StatusOnly                 // read only whether the unit has finished
	EndOnly                    // like StatusOnly, but also search the history; the unit may have no record
	Elements                   // read the states of an array's elements
	OrderBlock                 // read the spec of a failed task; the answer has no spec if the task has released its order key
)

// An Answer is the result of a read. The fields form groups, in order of precedence: if Err,
// Deleted or Ended is set, all later groups are meaningless.
type Answer struct {
	Err       error // the read failed
	Forbidden bool  // the cause of Err is the ACL of the task's spec
	Deleted   bool  // the task does not exist

	Ended   bool
	Status  task.Status   // the final status, if Ended
	Since   time.Time     // when the task ended, on ZooKeeper's clock
	Attempt *task.Attempt // the attempt that the question names; nil if it was not read

	// Runs is set only by a CountRetries read, regardless of Ended. It holds an unfinished run, or else
	// the retries that the task needed in order to succeed.
	Runs []task.ID

	Assigned   bool            // the question's worker has an assignment for the unit
	Assignment task.Assignment // the assignment's data
	AssignedAt time.Time       // when the assignment was created, on ZooKeeper's clock
	UpdatedAt  time.Time       // when the assignment of a range was last written
	Version    int32           // the assignment's znode version
	Cancelled  bool            // the worker has been ordered to stop the unit
	Owed       array.Owed      // for a range, the elements that the worker has not reported

	Spec       task.Spec   // zero if the spec cannot be parsed; the worker reports that error
	Invalid    bool        // Spec is zero for that reason, or because the spec is not valid
	Inline     task.Inline // the spec as it is embedded in an assignment
	Bytes      int         // the size of the encoded spec
	Submitted  time.Time   // on ZooKeeper's clock
	Attempts   int         // the number of the last attempt
	Charged    int         // attempts that count against the task's retries
	Generation int         // see [task.Attempt].Generation
	NotBefore  time.Time   // earliest start on ZooKeeper's clock; zero means immediately
	Deaths     int         // how many workers died with the task
	LostWith   []string    // the names of those workers; the list may have only the most recent ones
	DeclinedBy []string    // the workers that have declined the task
	FailedOn   string      // the worker of the latest attempt that failed or timed out
	Failed     bool        // the last attempt failed or was declined
	Held       bool        // the task is held until it is released
	Suspended  bool        // the task sleeps or waits for a message, so NotBefore can change without a new attempt
	HoldSaid   bool        // the task has a hold znode
	Paused     bool        // that znode records the pause of a workflow
	Begun      bool        // the task is an array, and some elements have run or were cancelled

	AwaitsMemory bool // the task is suspended until the memory budget lets it continue

	// Holder distinguishes Spec.Owner from other owners who have had that name. It is set only for order keys and
	// singletons. If it is empty, Spec.Owner is used.
	Holder string

	RecordsKey   bool // the task needs a key record after it has left the history
	JournalBytes int  // the size of the journal and the unread messages of a suspended task

	Awaited     []task.Seq // the tasks whose end wakes a suspended task
	Compensates bool       // a cancellation makes the task run again, instead of ending it
	CancelAt    time.Time  // when the compensation of a cancelled task is stopped, on ZooKeeper's clock; zero if none has begun

	Elements arrays.Found // set if the question's Read is Elements
}

const (
	// MaxQuestions is the maximum number of reads in flight.
	MaxQuestions = 512

	// Whenever fewer than backgroundThreshold reads are in flight, the board starts up to
	// backgroundBatch low-priority reads.
	backgroundThreshold = 8
	backgroundBatch     = 64

	// readAhead is how many waiting units are read in advance, before any worker has capacity for
	// them. These reads are spread over the ready queues, with at least minReadAhead per queue.
	readAhead    = 256
	minReadAhead = 16
)

// Questions returns the reads to start. The caller must pass each result to [Board.Answered].
func (b *Board) Questions() []Question {
	rq := &b.reads
	b.ready.sort()
	if !b.leading {
		b.dropLeaderWork()
		return rq.nextWarmup()
	}
	rq.addUnverified()
	rq.addSuspects(b.quarantine.emptying)
	ahead := rq.newWindow()
	var out []Question
	for rq.inFlight < MaxQuestions {
		q, ok := b.nextQuestion(&ahead)
		if !ok {
			break
		}
		out = append(out, rq.start(q))
	}
	return rq.appendBackground(out)
}

// nextQuestion picks the next read: first urgent reads, then array elements, then the cold-start backlog.
// After those, it alternates between units that are about to be assigned, units that have left a worker,
// dependencies, order keys, new tasks, and tasks that were last read before the term.
func (b *Board) nextQuestion(ahead *window) (Question, bool) {
	rq := &b.reads
	if q, ok := rq.nextUrgent(); ok {
		return q, true
	}
	if q, ok := b.arrays.nextRead(&b.workers); ok {
		return q, true
	}
	if q, ok := rq.nextOfBacklog(b.retention.order); ok {
		return q, true
	}
	if rq.lastID%4 == 3 {
		if q, ok := b.nextOrderRead(); ok {
			return q, true
		}
	}
	if rq.lastID%4 == 1 {
		if q, ok := b.deps.nextRead(); ok {
			return q, true
		}
	}
	if rq.lastID%8 == 6 {
		if q, ok := rq.nextSuspended(); ok {
			return q, true
		}
		if q, ok := rq.nextUnchecked(); ok {
			return q, true
		}
	}
	if rq.lastID%8 == 4 && len(b.keys.byName) > 0 { // the newest task may have the next turn
		if q, ok := rq.nextArrival(); ok {
			return q, true
		}
	}
	if rq.lastID%2 == 0 {
		if q, ok := rq.nextWaiting(ahead); ok {
			return q, true
		}
	}
	if q, ok := rq.nextUnresolved(); ok {
		return q, true
	}
	if q, ok := rq.nextWaiting(ahead); ok {
		return q, true
	}
	if q, ok := b.nextOrderRead(); ok {
		return q, true
	}
	return b.deps.nextRead()
}

// dropLeaderWork discards the pending work that only a leader performs. A standby does not read the
// units that have left a worker. It returns them to their ready queues, where they stay until they
// are known to have finished.
func (b *Board) dropLeaderWork() {
	b.workers.dropChanges()
	b.reads.urgent, b.reads.orphans, b.workers.obsolete = nil, nil, nil
	b.recovery.lost, b.unrunnable.pending, b.directives.pending = nil, nil, nil
	for _, q := range b.reads.unresolved {
		if r := b.units.get(q.Unit); r != nil && r.state == unresolved {
			r.readAt = 0 // force a new read: the unit may have failed and be in retry backoff
			b.requeue(q.Unit, r)
		}
	}
	b.reads.unresolved = nil
	b.deps.skips, b.deps.unread, b.deps.unchecked = nil, nil, nil // the next term rebuilds these lists
	b.ready.sort()
	for _, c := range b.classes.all {
		b.ready.trim(&c.waiting)
	}
}

// A readQueue decides which units to read next, and tracks the reads in flight. Its entries may be stale,
// so a unit's state is checked when its entry is taken.
type readQueue struct {
	clock   *clock
	units   *unitTable
	classes *classTable
	ready   *readySet
	workers *workerTable

	lastID          uint32 // ID of the latest question
	inFlight        int    // questions without an answer
	orphansInFlight int    // the number of questions in flight that concern dead workers
	lastUnfinished  bool   // the most recent first read of a unit found it unfinished; see readQueue.strategy

	urgent        []Question
	orphans       []Question // urgent reads of dead workers' units
	orphansSorted bool       // the orphans slice is sorted, oldest unit first
	unresolved    []Question // reads of units in the unresolved state and of assignments in the missing stage
	arrivals      []span     // unread units, grouped by listing, newest group last
	unchecked     []Unit     // units that were read on standby and may have finished before the term
	suspended     []Unit     // tasks that were suspended before the term
	backlog       *backlog
	warmup        warmup
}

// reset discards all queued reads, and starts a new [backlog] with the unread units. Reads that are
// in flight continue to count as in flight.
func (rq *readQueue) reset(unchecked []Unit) {
	rq.urgent, rq.orphans, rq.unresolved, rq.arrivals, rq.unchecked = nil, nil, nil, nil, unchecked
	rq.backlog = new(backlog)
	rq.ready.sort()
	if q := rq.ready.unread(); len(q.units) > 0 {
		all := span{q.first(), q.at(len(q.units) - 1)}
		rq.arrivals, rq.backlog = []span{all}, newBacklog(all, rq.clock.elapsed())
	}
}

// start gives a question its ID and counts it as in flight. The question supersedes earlier
// questions about the same unit.
func (rq *readQueue) start(q Question) Question {
	rq.lastID++
	rq.inFlight++
	if w := rq.workers.byName[q.Worker]; w != nil && !w.alive {
		q.orphan = true
		rq.orphansInFlight++
	}
	q.id = rq.lastID
	if q.Read != EndOnly && q.Read != Elements && q.Read != OrderBlock {
		rq.units.get(q.Unit).question = q.id
	}
	return q
}

// finish counts a question as answered.
func (rq *readQueue) finish(q Question) {
	rq.inFlight--
	if q.orphan {
		rq.orphansInFlight--
	}
	if q.backlog != nil {
		q.backlog.inFlight--
	}
}

// addUrgent queues a read ahead of all non-urgent reads.
func (rq *readQueue) addUrgent(q Question) {
	if r := rq.units.get(q.Unit); r != nil {
		r.urgent = true
		rq.urgent = append(rq.urgent, q)
	}
}

// refresh requests an urgent read of a unit and of its assignment, if any, unless a read is in progress.
func (rq *readQueue) refresh(u Unit, r *record) {
	switch w := rq.workers.holderOf(u, r); {
	case r.beingRead():
	case w != nil:
		rq.addUrgent(Question{Unit: u, Worker: w.name})
	default:
		rq.addUrgent(Question{Unit: u, Read: SpecFirst})
	}
}

// resolve marks a unit as unresolved and queues a read of its state.
func (rq *readQueue) resolve(q Question, r *record) {
	rq.units.setState(r, unresolved)
	rq.unresolved = append(rq.unresolved, q)
}

// verifyAssignment moves an assignment to the [missing] stage, and queues a read that checks
// whether its znode exists.
func (rq *readQueue) verifyAssignment(w *worker, u Unit) {
	a := w.assigned[u]
	a.stage, a.since = missing, w.listing
	w.assigned[u] = a
	rq.unresolved = append(rq.unresolved, Question{Unit: u, Worker: w.name, prefetched: a.prefetched})
}

// addOrphans queues reads of a dead worker's units. If many workers die at once, their units are
// read, and therefore recovered, oldest first across all of those workers.
func (rq *readQueue) addOrphans(w *worker) {
	for u, a := range w.assigned {
		if r := rq.units.get(u); r != nil && a.stage != creating {
			r.urgent = true
			rq.orphans = append(rq.orphans, Question{Unit: u, Worker: w.name})
		}
	}
	rq.orphansSorted = false
}

// addIfOrphaned queues a read for each dead worker that holds the unit. If there are several such
// workers, only the answer to the last of these reads is used. Call addIfOrphaned again after
// handling that worker, so that the remaining workers are read.
func (rq *readQueue) addIfOrphaned(u Unit, r *record) {
	for w := range rq.workers.holdersOf(u, r) {
		if !w.alive {
			rq.addUrgent(Question{Unit: u, Worker: w.name})
		}
	}
}

// addUnverified queues reads of the units that were assigned in an earlier term or by hand, if their specs are
// unread or they may be suspected poison tasks. Their workers get no units until the reads are complete.
func (rq *readQueue) addUnverified() {
	for w := range rq.workers.drain(toVerify) {
		if u, r := rq.workers.onlyUnit(w); r != nil && !r.beingRead() && w.mayBeSuspect(u, r) {
			rq.addUrgent(Question{Unit: u, Worker: w.name})
		}
		if !w.alive || !rq.classes.hasUnreadAssigned() {
			continue
		}
		for u, a := range w.assigned {
			if r := rq.units.get(u); r != nil && r.class == unread && r.state == assigned && a.stage != creating && a.stage != missing && !r.beingRead() {
				rq.addUrgent(Question{Unit: u, Worker: w.name})
			}
		}
	}
}

// addSuspects queues a read of the next waiting suspect of each class. The emptying parameter names the
// worker that is being emptied for a suspect.
func (rq *readQueue) addSuspects(emptying string) {
	for _, c := range rq.ready.suspectClasses() {
		u := c.suspects.first()
		if r := rq.units.get(u); !r.beingRead() && !rq.units.isFresh(r) {
			rq.ready.claimFor(u, c)
			if rq.workers.refresh(emptying); rq.workers.anyCanRun(c) {
				rq.addUrgent(Question{Unit: u})
			}
		}
	}
}

// nextUrgent returns the next urgent read, or else the read of the oldest unit of a dead worker.
func (rq *readQueue) nextUrgent() (Question, bool) {
	if q, ok := rq.takeUrgent(&rq.urgent); ok {
		return q, true
	}
	if !rq.orphansSorted {
		slices.SortFunc(rq.orphans, func(p, q Question) int {
			return cmp.Or(p.Unit.compare(q.Unit), cmp.Compare(p.Worker, q.Worker))
		})
		rq.orphansSorted = true
	}
	return rq.takeUrgent(&rq.orphans)
}

// takeUrgent removes and returns the first entry of an urgent list that is not stale.
func (rq *readQueue) takeUrgent(list *[]Question) (Question, bool) {
	for len(*list) > 0 {
		q := shift(list)
		if r := rq.units.get(q.Unit); r != nil {
			r.urgent = false
			if r.state != moving && r.state != deleted {
				return q, true
			}
		}
	}
	return Question{}, false
}

func (rq *readQueue) nextUnresolved() (Question, bool) {
	for len(rq.unresolved) > 0 {
		q := shift(&rq.unresolved)
		if r := rq.units.get(q.Unit); r != nil && (r.state == unresolved || r.state == assigned && rq.workers.isMissing(q)) {
			return q, true
		}
	}
	return Question{}, false
}

// A window limits how far each ready queue is read ahead.
type window struct {
	unread, others int      // the limit for the ready queue of unread units, and the limit for each other ready queue
	classes        []*class // classes that remain to be read, starting with the class of unread units
}

// newWindow decides how many units to read from each ready queue. The total is the workers' free
// capacity plus readAhead.
func (rq *readQueue) newWindow() window {
	units := readAhead + rq.workers.totals.free + rq.workers.totals.prefetch
	w := window{classes: []*class{rq.classes.all[unread]}}
	for _, c := range rq.ready.activeClasses() {
		if c.mayStart() {
			w.classes = append(w.classes, c)
		}
	}
	w.unread, w.others = units, max(units/max(1, len(w.classes)-1), minReadAhead)
	if q := rq.ready.unread(); rq.ready.trim(q) {
		for _, c := range w.classes[1:] {
			// Units that are older than all unread units are assigned first, so they use up part of
			// the window. That does not apply to keys, because an unread unit may have the next turn.
			if !c.isKeyed() {
				w.unread -= c.waiting.olderThan(q.first())
			}
		}
	}
	return w
}

// nextWaiting returns a read request for the next waiting unit that needs to be read. It returns
// false if no such unit is within the read-ahead window.
func (rq *readQueue) nextWaiting(ahead *window) (Question, bool) {
	for ; len(ahead.classes) > 0; ahead.classes = ahead.classes[1:] {
		q, limit := &ahead.classes[0].waiting, ahead.others
		if q == rq.ready.unread() {
			limit = ahead.unread
		}
		for u, ok := q.next(limit); ok; u, ok = q.next(limit) {
			if r := rq.readable(u, q); r != nil && !rq.units.isFresh(r) {
				return Question{Unit: u, Read: rq.strategy(r), soon: true}, true
			}
		}
	}
	return Question{}, false
}

// readable returns the record of an entry of q, or nil if the entry is stale or a read is in flight.
func (rq *readQueue) readable(u Unit, q *readyQueue) *record {
	if r := rq.units.get(u); !rq.ready.isStale(u, q) && r.question == 0 {
		return r
	}
	return nil
}

// strategy chooses how to read a waiting unit. The default is SpecFirst. For an unread unit from
// before this term, it returns StatusFirst if the previous such unit turned out to be finished.
// Neighboring tasks tend to be in the same state, and a correct guess takes only one read.
func (rq *readQueue) strategy(r *record) Reading {
	if r.isNew || r.class != unread || rq.lastUnfinished {
		return SpecFirst
	}
	return StatusFirst
}
