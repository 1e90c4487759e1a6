package board

import (
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/mwqueue/mw/internal/records/workerhealth"
	"github.com/mwqueue/mw/task"
)

// A worker is the scheduler's state for one worker instance, dead or alive.
type worker struct {
	table *workerTable
	name  string            // the instance name
	reg   task.Registration // reg.Draining is true if the worker is leaving or drained

	leaving   bool  // the worker's own registration has Draining set
	drained   bool  // an operator has drained the worker
	drainZxid int64 // zxid of the drained setting

	declaredDead bool      // an administrator or the node itself has stated that none of its commands is running
	silentUntil  time.Time // the worker does not respond, and gets no units before this time

	registered bool          // the reg field has been read from ZooKeeper
	regData    string        // the reg field in its encoded form
	manual     bool          // a person acts as the worker
	inWorkers  bool          // listed in /workers
	died       bool          // the process is known to be dead, regardless of /workers
	alive      bool          // equals inWorkers && !died
	seenAlive  bool          // has been in /workers at some time
	hasList    bool          // listed in /assign
	firstSeen  time.Duration // clock.elapsed when this struct was created

	assigned map[Unit]assignment // includes assignments that are being created
	usage    *usage              // cached usage of the assigned units; nil if it must be recomputed
	listing  uint32              // sequence number of the latest listing of /assign/<name>
	zxid     int64               // zxid of that listing
	foreign  int                 // names in that listing that are not units
	shares   map[Unit]nodeShare  // its parts in multi-node tasks that other workers lead
	orders   map[Unit]endOrder   // pending orders to end array elements

	removalTried bool // a RemoveList move was planned since the last listing
	deregistered bool // a Deregister move was planned in this term

	completed   rate      // the measured completion rate, for display
	rate        rate      // the rate that sizes the prefetch; see workerTable.raiseRate
	pausedUntil time.Time // the worker gets no units before this time
	handedBack  int       // consecutive units that the worker handed back although it had a free slot
	refused     int       // consecutive pauses caused by rejected assignments

	// The stopping field tracks cancelled commands whose assignments have been deleted, but that
	// may not have exited yet. It has one deadline per command, earliest first. Each command
	// occupies a slot until its deadline.
	stopping []time.Time

	tally       Tally         // outcomes of its units since it died
	diedAt      time.Duration // clock.elapsed at its death; 0 while it is alive
	massFailure bool          // it died together with many other workers
	deferred    []lostUnit    // units that cannot be recovered before its session expires or their tolerance ends

	absences map[Unit]absence // nil while the worker is alive

	health   workerhealth.Worker
	standing standing            // as of the latest round
	record   workerhealth.Record // the state to publish
	trial    Unit                // the unit that tests the worker, if onTrial is true
	onTrial  bool

	parked     map[task.ID]bool // see [task.Registration].Parked
	unparkedAt time.Time        // when a registration with parked units was last replaced

	answeredClaims map[task.ID]int // the entries of reg.Finished that need no further move

	isFinalProbe bool   // the trial is a probe that cannot run again on another worker
	lostTrials   []Unit // its keys in workerHealth.lostTrials, oldest first

	// These fields are derived from the others; see worker_changes.go.
	capacity   capacity
	counted    totals // its part of workerTable.totals
	pool       *pool  // nil if it accepts no units
	hasPool    bool   // the pool field matches the registration
	node       capacityNode
	isNewcomer bool            // it may be eligible for classes that had no eligible worker
	isClearing bool            // it takes no preemptible units, because a preemption makes room on it
	noBackfill map[*class]bool // the classes that its reservations have rejected; see [worker.planChanged]
	bookings   []booking       // of its units; nil if they must be recomputed
	queued     [workerLists]bool
	timers     [timerKinds]workerTimer

	suspect         Unit      // the suspect that it runs
	suspectSince    time.Time // when the worker stopped taking other units because of a suspect; zero if it has no suspect
	noSuspectsUntil time.Time // before this time, other waiting units take precedence over suspects
}

// Tally counts the outcomes of a dead worker's tasks.
type Tally struct{ Reassigned, Queued, Dead int }

// reset clears the worker's state that is only valid within a term.
func (w *worker) reset() {
	w.pausedUntil, w.refused, w.tally, w.removalTried, w.deregistered = time.Time{}, 0, Tally{}, false, false
	w.suspectSince, w.noSuspectsUntil, w.stopping, w.deferred, w.usage = time.Time{}, time.Time{}, nil, nil, nil
	w.health, w.onTrial = workerhealth.Worker{}, false
	w.absences = nil
}

// register applies the data of the worker's registration znode.
func (w *worker) register(data []byte) {
	if w.registered && string(data) == w.regData {
		return
	}
	before := w.reg
	w.regData = string(data)
	w.reg = task.ParseRegistration(data)
	w.updateParked()
	w.noteClaims()
	// End the pause if the worker's reason for handing units back is gone or known: a slot has become
	// free, or its health has changed.
	if (w.reg.Stopping < before.Stopping || w.reg.Lent > before.Lent || w.reg.Failing != before.Failing || w.reg.Unhealthy != before.Unhealthy) && w.handedBack > 0 {
		w.pausedUntil, w.handedBack = time.Time{}, 0
	}
	if w.reg.BoundOwner != before.BoundOwner && w.handedBack > 0 { // The worker has handed back the units of other owners.
		w.pausedUntil, w.handedBack = time.Time{}, 0
	}
	if before.Blocked && !w.reg.Blocked { // A completion may have reset handedBack during the block.
		w.pausedUntil, w.handedBack = time.Time{}, 0
	}
	w.leaving = w.reg.Draining
	w.reg.Draining = w.leaving || w.drained
	w.registered, w.hasPool, w.usage = true, false, nil
	w.manual = !strings.HasPrefix(strings.TrimSpace(w.regData), "{")
	w.table.manual.set(w, w.manual)
	w.changed()
}

func (w *worker) setInWorkers(listed bool) {
	if w.inWorkers != listed {
		w.inWorkers = listed
		w.changed()
	}
}

func (w *worker) setHasList(listed bool) {
	if w.hasList != listed {
		w.hasList = listed
		w.changed()
	}
}

// setAlive changes whether the worker is alive.
func (w *worker) setAlive(alive bool) {
	t := w.table
	t.alive += count(alive) - count(w.alive)
	if w.alive = alive; alive {
		w.seenAlive, w.diedAt, w.massFailure = true, 0, false
		w.absences, w.deferred, w.silentUntil = nil, nil, time.Time{}
		t.casualties.update(w, false)
		for u := range w.shares {
			t.shareChanged(u)
		}
	}
	w.changed()
}

// A workerTable is the registry of workers and their assignments.
type workerTable struct {
	clock   *clock
	events  *eventLog
	units   *unitTable
	classes *classTable

	// noPrefetch is true if one worker death makes a task dead. A task's first death counts even if the task
	// has not started, so tasks must not wait on a worker. An array element always survives its first death.
	noPrefetch bool

	byName   map[string]*worker
	order    []*worker       // cached result of workerTable.sorted; nil if it must be rebuilt
	obsolete []assignmentKey // assignments to delete; entries may be stale

	holders    holderIndex                // the inverse of worker.assigned
	sharers    holderIndex                // the inverse of worker.shares
	lingering  map[Unit]*class            // the class that each lingering unit is charged to, or nil; see multi_node.go
	ranges     map[task.Seq]map[Unit]bool // the ranges in the holders field, by array
	parents    map[task.Seq]bool          // the unfinished tasks that have submitted a child
	manual     indexedSet[*worker]
	withOrders indexedSet[*worker] // includes all workers that have an endOrder
	withClaims indexedSet[*worker] // the workers whose registrations claim late results
	alive      int
	casualties casualties

	// These fields are valid only in a term; see worker_changes.go.
	pending        [workerLists][]*worker
	timers         [timerKinds]workerTimers
	pools          poolTable
	totals         totals
	health         workerHealth
	emptying       string // quarantine.emptying at the last refresh
	hasOldDemands  bool   // see workerTable.demandsChanged
	mustUnblockAll bool   // the pools have been rebuilt, and have lost their waiters

	workersZxid, assignZxid int64 // zxids of the latest listings of /workers and /assign
}

func newWorkerTable(c *clock, events *eventLog, units *unitTable, classes *classTable) workerTable {
	return workerTable{
		clock: c, events: events, units: units, classes: classes,
		byName: make(map[string]*worker), holders: make(holderIndex), sharers: make(holderIndex), ranges: make(map[task.Seq]map[Unit]bool),
		parents: make(map[task.Seq]bool), lingering: make(map[Unit]*class),
	}
}

// sorted returns all workers, sorted by name. A scheduling round must not call it.
func (t *workerTable) sorted() []*worker {
	if t.order == nil {
		t.order = slices.SortedFunc(maps.Values(t.byName), compareNames)
	}
	return t.order
}

// get returns the named worker, creating it if necessary.
func (t *workerTable) get(name string) *worker {
	w := t.byName[name]
	if w == nil {
		w = &worker{table: t, name: name, assigned: make(map[Unit]assignment), firstSeen: t.clock.elapsed()}
		w.capacity, w.node = w.closedCapacity(), capacityNode{capacity: &w.capacity, weight: xxhash.Sum64String(name)}
		t.byName[name], t.order = w, nil
		w.changed()
	}
	return w
}

// removeIfGone removes a worker that has no znodes left.
func (t *workerTable) removeIfGone(w *worker) {
	if !w.inWorkers && !w.hasList && len(w.assigned)+len(w.shares) == 0 && t.byName[w.name] == w {
		delete(t.byName, w.name)
		t.manual.set(w, false)
		t.withOrders.set(w, false)
		t.withClaims.set(w, false)
		t.order = nil
		w.changed()
	}
}

// markObsolete schedules the deletion of an assignment.
func (t *workerTable) markObsolete(w *worker, u Unit) {
	t.obsolete = append(t.obsolete, assignmentKey{u, w.name})
}

// unassignAll schedules the deletion of all assignments of a finished or deleted unit.
func (t *workerTable) unassignAll(u Unit, r *record) {
	for w := range t.holdersOf(u, r) {
		t.markObsolete(w, u)
	}
}

// countAssigned updates the usage counters and the indexes when a worker gains (n = 1) or loses (n = -1) a
// unit. Call it before adding the unit to w.assigned, and after deleting it.
func (t *workerTable) countAssigned(w *worker, u Unit, r *record, n int) {
	t.setHolder(w, u, n > 0)
	if len(t.sharers) > 0 {
		t.noteLingering(u)
	}
	if r != nil {
		t.charge(t.classes.of(r), n)
	}
}

// charge adds n units to the usage of a class, its queue and its owner. The class may be nil.
func (t *workerTable) charge(c *class, n int) {
	if c == nil {
		return
	}
	c.assigned += n
	c.queue.add(n, t.clock.elapsed())
	c.usage.add(n, c.footprint)
	c.lastActive = t.clock.elapsed()
}

// recountAssigned recomputes the number of assigned units of every class, queue and owner.
func (t *workerTable) recountAssigned() {
	for _, c := range t.classes.all {
		c.assigned = 0
	}
	t.classes.queues.resetUsage()
	t.classes.owners.resetUsage()
	for u := range t.lingering { // The next round charges them again.
		t.lingering[u] = nil
	}
	for _, w := range t.byName {
		for u := range w.assigned {
			c := t.units.classOf(u)
			c.assigned++
			c.queue.addExisting(1, t.clock.elapsed())
			c.usage.addExisting(1, c.footprint)
		}
	}
}

// hasUnknownUsage reports whether any worker has a unit whose spec has yet to be read. Such units
// were assigned in an earlier term or by hand.
func (t *workerTable) hasUnknownUsage() bool { return t.totals.unknownUsage > 0 }

const (
	// workerPause is how long a worker gets no units after one of three problems: its znodes were
	// missing, ZooKeeper rejected an assignment to it, or it handed a unit back despite a free
	// slot. For the last two problems, the pause doubles with each repetition, up to
	// maxPauseDoublings times.
	workerPause       = 500 * time.Millisecond
	maxPauseDoublings = 5

	// stopGrace is how long a cancelled command is assumed to occupy its slot. If the command takes
	// longer to exit, the worker must report that in its registration.
	stopGrace = 250 * time.Millisecond
)

// pause suspends assignments to a worker that caused a move to fail.
func (t *workerTable) pause(w *worker, r Result) {
	w.changed()
	switch now := t.clock.now; {
	case now.Before(w.pausedUntil): // the move predates the current pause
	case r == WorkerUnfit:
		w.pausedUntil = now.Add(workerPause << w.refused)
		if w.refused == 0 {
			t.events.add(News{Kind: WorkerRefuses, Worker: w.name})
		}
		w.refused = min(w.refused+1, maxPauseDoublings)
	default:
		w.pausedUntil = now.Add(workerPause)
	}
}

// unitCompleted updates the named worker's completion rates.
func (t *workerTable) unitCompleted(name string) {
	if w := t.byName[name]; w != nil && w.alive {
		w.completed.add(t.clock.now)
		w.rate.add(t.clock.now)
		w.handedBack = 0
		w.changed()
	}
}

// unitHandedBack handles a worker that deleted an assignment without recording an attempt. A worker
// does that if it has too many prefetched units or is shutting down.
func (t *workerTable) unitHandedBack(name string, wasPrefetched bool) {
	w := t.byName[name]
	if w == nil {
		return
	}
	w.rate = rate{}
	w.changed()
	if isBraking := w.reg.Failing != "" && w.reg.Fault == ""; !wasPrefetched && !isBraking && !w.waitsForStore() {
		w.pausedUntil = t.clock.now.Add(workerPause << w.handedBack)
		w.handedBack = min(w.handedBack+1, maxPauseDoublings)
	}
}

// unitCancelled keeps a slot occupied while the worker stops a command whose assignment was deleted.
func (t *workerTable) unitCancelled(name string) {
	if w := t.byName[name]; w != nil && w.alive {
		w.stopping = append(w.stopping, t.clock.now.Add(stopGrace))
		w.changed()
	}
}

// slotsStopping returns the number of slots that cancelled commands occupy. Commands that outlast
// stopGrace are counted in the worker's registration.
func (t *workerTable) slotsStopping(w *worker) int {
	for len(w.stopping) > 0 && !t.clock.now.Before(w.stopping[0]) {
		w.stopping = w.stopping[1:]
	}
	return max(len(w.stopping), w.reg.Stopping)
}

// ByHand yields the units of live manual workers, which are operated by people.
func (b *Board) ByHand() iter.Seq[Unit] {
	return func(yield func(Unit) bool) {
		for _, w := range b.workers.manual.items {
			if !w.alive {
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

// A unit that waits for the blob store is parked: it stays assigned, but occupies nothing on its worker. The
// worker decides that; it is unrelated to the state of a record that the master cannot process.

// unparkDelay bounds the time between the end of a unit's parking and the master's reading of its hand-back.
const unparkDelay = 5 * time.Second

// updateParked applies the parked units of a new registration.
func (w *worker) updateParked() {
	if w.parked != nil {
		w.parked, w.unparkedAt = nil, w.table.clock.now
	}
	if len(w.reg.Parked) > 0 {
		w.parked = make(map[task.ID]bool, len(w.reg.Parked))
	}
	for _, id := range w.reg.Parked {
		w.parked[id] = true
	}
}

func (w *worker) isParked(u Unit) bool { return w.parked != nil && w.parked[task.ID(u.Name())] }

// waitsForStore reports whether the blob store explains the worker's hand-backs. The worker is then not
// paused, because it can run other units.
func (w *worker) waitsForStore() bool {
	wasParking := !w.unparkedAt.IsZero() && w.table.clock.now.Sub(w.unparkedAt) < unparkDelay
	return w.reg.Fault == "" && (w.parked != nil || len(w.reg.Suspended) > 0 || wasParking)
}
