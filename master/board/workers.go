package board

import (
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/workerhealth"
	"github.com/mwqueue/mw/task"
)

// A worker is the scheduler's state for one worker instance, dead or alive.
type worker struct {
	name string            // the instance name
	reg  task.Registration // reg.Draining is true if the worker is leaving or drained

	leaving   bool  // the worker's own registration has Draining set
	drained   bool  // an operator has drained the worker
	drainZxid int64 // zxid of the drained setting

	registered bool          // the reg field has been read from ZooKeeper
	regData    string        // the reg field in its encoded form
	manual     bool          // a person acts as the worker
	inWorkers  bool          // listed in /workers
	died       bool          // the process is known to be dead, regardless of /workers
	alive      bool          // equals inWorkers && !died
	seenAlive  bool          // has been in /workers at some time
	hasList    bool          // listed in /assign
	firstSeen  time.Duration // clock.elapsed when this struct was created

	assigned     map[Unit]assignment // includes assignments that are being created
	usage        *usage              // cached usage of the assigned units; nil if it must be recomputed
	usageVersion uint32              // the value of classTable.usageVersion when the usage field was computed
	listing      uint32              // sequence number of the latest listing of /assign/<name>
	zxid         int64               // zxid of that listing
	foreign      int                 // names in that listing that are not units
	shares       map[Unit]nodeShare  // its parts in multi-node tasks that other workers lead
	orders       map[Unit]endOrder   // pending orders to end array elements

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

	health   workerhealth.Worker
	standing standing            // as of the latest round
	record   workerhealth.Record // the state to publish
	trial    Unit                // the unit that tests the worker, if onTrial is true
	onTrial  bool

	lastCapacity *capacity // its capacity after the previous round; nil if it was absent or has re-registered

	suspect         Unit      // the suspect that it runs
	suspectSince    time.Time // when the worker stopped taking other units because of a suspect; zero if it has no suspect
	noSuspectsUntil time.Time // before this time, other waiting units take precedence over suspects
}

// Tally counts the outcomes of a dead worker's tasks.
type Tally struct{ Reassigned, Queued, Dead int }

// reset clears the worker's state that is only valid within a term.
func (w *worker) reset() {
	w.pausedUntil, w.refused, w.tally, w.removalTried, w.deregistered = time.Time{}, 0, Tally{}, false, false
	w.suspectSince, w.noSuspectsUntil, w.stopping, w.lastCapacity, w.usage = time.Time{}, time.Time{}, nil, nil, nil
	w.health, w.onTrial = workerhealth.Worker{}, false
}

// register applies the data of the worker's registration znode.
func (w *worker) register(data []byte) {
	if w.registered && string(data) == w.regData {
		return
	}
	before := w.reg
	w.regData = string(data)
	w.reg = task.ParseRegistration(data)
	// End the pause if the worker's reason for handing units back is gone or known: a slot has become
	// free, or its health has changed.
	if (w.reg.Stopping < before.Stopping || w.reg.Lent > before.Lent || w.reg.Failing != before.Failing || w.reg.Unhealthy != before.Unhealthy) && w.handedBack > 0 {
		w.pausedUntil, w.handedBack = time.Time{}, 0
	}
	w.leaving = w.reg.Draining
	w.reg.Draining = w.leaving || w.drained
	w.registered, w.lastCapacity, w.usage = true, nil, nil
	w.manual = !strings.HasPrefix(strings.TrimSpace(w.regData), "{")
}

// A workerTable is the registry of workers and their assignments.
type workerTable struct {
	clock   *clock
	events  *eventLog
	units   *unitTable
	classes *classTable

	byName   map[string]*worker
	order    []*worker       // cached result of workerTable.sorted; nil if it must be rebuilt
	obsolete []assignmentKey // assignments to delete; entries may be stale

	shareCounts map[Unit]int // the number of shares of each task that has any

	health workerHealth

	workersZxid, assignZxid int64 // zxids of the latest listings of /workers and /assign

	// These two buffers are swapped after each round, because worker.lastCapacity points into
	// savedCapacities while the next round fills the other buffer.
	savedCapacities, spareCapacities []capacity
}

// sorted returns all workers, sorted by name.
func (t *workerTable) sorted() []*worker {
	if t.order == nil {
		t.order = slices.SortedFunc(maps.Values(t.byName), func(a, b *worker) int { return strings.Compare(a.name, b.name) })
	}
	return t.order
}

// get returns the named worker, creating it if necessary.
func (t *workerTable) get(name string) *worker {
	w := t.byName[name]
	if w == nil {
		w = &worker{name: name, assigned: make(map[Unit]assignment), firstSeen: t.clock.elapsed()}
		t.byName[name], t.order = w, nil
	}
	return w
}

// removeIfGone removes a worker that has no znodes left.
func (t *workerTable) removeIfGone(w *worker) {
	if !w.inWorkers && !w.hasList && len(w.assigned)+len(w.shares) == 0 && t.byName[w.name] == w {
		delete(t.byName, w.name)
		t.health.forget(w)
		t.order = nil
	}
}

// holdersOf yields the workers that have an assignment znode for the unit, sorted by name.
func (t *workerTable) holdersOf(u Unit, r *record) iter.Seq[*worker] {
	return func(yield func(*worker) bool) {
		if r.holders == 0 {
			return
		}
		for _, w := range t.sorted() {
			if a, ok := w.assigned[u]; ok && a.stage != creating && !yield(w) {
				return
			}
		}
	}
}

// holderOf returns the first worker that has an assignment znode for the unit, or nil.
func (t *workerTable) holderOf(u Unit, r *record) *worker {
	for w := range t.holdersOf(u, r) {
		return w
	}
	return nil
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

// countAssigned updates the usage counters when a worker gains (n = 1) or loses (n = -1) a unit.
func (t *workerTable) countAssigned(w *worker, r *record, n int) {
	w.usage = nil
	c := t.classes.of(r)
	c.assigned += n
	c.queue.add(n, t.clock.elapsed())
	c.usage.add(n, c.totalSlots())
}

// recountAssigned recomputes the number of assigned units of every class, queue and owner.
func (t *workerTable) recountAssigned() {
	for _, c := range t.classes.all {
		c.assigned = 0
	}
	t.classes.queues.resetUsage()
	t.classes.owners.resetUsage()
	for _, w := range t.byName {
		for u := range w.assigned {
			c := t.units.classOf(u)
			c.assigned++
			c.queue.addExisting(1, t.clock.elapsed())
			c.usage.addExisting(1, c.totalSlots())
		}
	}
}

// hasUnknownUsage reports whether any worker has a unit whose spec has yet to be read. Such units
// were assigned in an earlier term or by hand.
func (t *workerTable) hasUnknownUsage() bool {
	if !t.classes.hasUnreadAssigned() {
		return false
	}
	for _, w := range t.byName {
		for u := range w.assigned {
			if r := t.units.get(u); r != nil && r.hasUnknownUsage() {
				return true
			}
		}
	}
	return false
}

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
	if isBraking := w.reg.Failing != "" && w.reg.Fault == ""; !wasPrefetched && !isBraking {
		w.pausedUntil = t.clock.now.Add(workerPause << w.handedBack)
		w.handedBack = min(w.handedBack+1, maxPauseDoublings)
	}
}

// unitCancelled keeps a slot occupied while the worker stops a command whose assignment was deleted.
func (t *workerTable) unitCancelled(name string) {
	if w := t.byName[name]; w != nil && w.alive {
		w.stopping = append(w.stopping, t.clock.now.Add(stopGrace))
	}
}

// slotsStopping returns the number of slots that cancelled commands occupy. Commands that outlast
// stopGrace are counted in the worker's registration.
func (t *workerTable) slotsStopping(w *worker) int {
	for len(w.stopping) > 0 && !t.clock.waitUntil(w.stopping[0]) {
		w.stopping = w.stopping[1:]
	}
	return max(len(w.stopping), w.reg.Stopping)
}

// ByHand yields the units of live manual workers, which are operated by people.
func (b *Board) ByHand() iter.Seq[Unit] {
	return func(yield func(Unit) bool) {
		for _, w := range b.workers.sorted() {
			if !w.manual || !w.alive {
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
