package board

import (
	"time"

	"github.com/mwqueue/mw/task"
)

// A Board is the scheduler. It holds a master's view of the state in ZooKeeper, and plans reads
// and writes from that view. The package documentation shows the calling sequence.
//
// A Board is not safe for concurrent use; the master's loop owns it.
type Board struct {
	leading  bool
	ledSince time.Time        // start of the current term
	roots    map[string]int64 // the creation zxid of each root znode
	replaced bool             // a root znode was deleted, and possibly recreated

	clock      clock
	events     eventLog
	queues     queueTable
	owners     ownerTable
	limits     limitTable
	keys       keyTable
	classes    classTable
	units      unitTable
	ready      readySet
	workers    workerTable
	reads      readQueue
	timers     timers
	deps       dependencies
	order      orderTable
	singletons singletonTable
	runs       runTable
	directives directives
	bulk       bulkRequests
	arrays     arrayTable
	managed    managedTable
	recovery   lossRecovery
	unrunnable unrunnableUnits
	quarantine quarantine
	retention  retention
	throughput throughput
	waiting    waitingLimits
	specs      specCache
	unindexed  unindexedTasks
	hooks      hookFailures // only the failures; see [Board.Hooks]

	reservations reservationTable
	starvation   starvationScan
	preemption   preemption
	forecast     forecast

	replacements []replacement // pending work for debounced tasks
	hasMail      map[Unit]bool // see [Board.MessagesSent]
	suspended    map[Unit]bool // the tasks whose last attempt has suspended them
	waits        functionWaits
	memory       memoryBudget

	planner planner // reused between rounds to avoid allocations
}

// Limits is the part of a master's configuration that the scheduler uses.
type Limits struct {
	Retention time.Duration // how long a finished task keeps its znodes
	Retain    int           // how many finished tasks keep their znodes
	NoHistory bool          // finished tasks are deleted instead of archived
	MaxLost   int           // how many workers may die with a task before the task is declared dead
	Knows     []string      // the capabilities that this master supports; see task.Spec.Requires

	// MaxWaiting and MaxWaitingBytes are the cluster's limits on waiting tasks. 0 means no limit.
	MaxWaiting, MaxWaitingBytes int64
}

// New returns an empty board in standby mode.
func New(l Limits, now time.Time) *Board {
	b := &Board{roots: make(map[string]int64), clock: clock{start: now.Add(-1), now: now}}
	c, units, workers := &b.clock, &b.units, &b.workers
	b.queues = newQueueTable(c)
	b.owners = newOwnerTable(c, b.queues.unknown, &workers.pools)
	b.limits = limitTable{clock: c, byName: make(map[string]*limit)}
	b.classes = newClassTable(&b.queues, &b.owners, &b.limits, l.Knows)
	b.units = unitTable{clock: c, events: &b.events, classes: &b.classes}
	b.ready = readySet{units: units, classes: &b.classes, workers: workers, rotations: make(map[rotationKey]*rotation), oversized: make(map[Unit]bool)}
	b.keys = keyTable{clock: c, units: units, limits: &b.limits, ready: &b.ready, byName: make(map[string]*limitKey), charges: make(map[Unit]keyCharge)}
	b.workers = newWorkerTable(c, &b.events, units, &b.classes)
	b.workers.noPrefetch = l.MaxLost == 1
	b.reads = readQueue{clock: c, units: units, classes: &b.classes, ready: &b.ready, workers: workers, backlog: new(backlog)}
	b.hasMail, b.suspended = make(map[Unit]bool), make(map[Unit]bool)
	b.waits, b.memory.turns = newFunctionWaits(), newMemoryTurns()
	b.timers = timers{clock: c, units: units}
	b.deps = dependencies{clock: c, units: units, successors: make(map[Unit]*successor), predecessors: make(map[Unit]*predecessor)}
	b.directives = directives{units: units, awaiting: make(map[Unit][]controlRequest), holds: make(map[Unit]hold)}
	b.arrays = arrayTable{clock: c, units: units, ready: &b.ready, byTask: make(map[task.Seq]*activeArray), sizes: make(map[task.Seq]int), concurrency: make(map[task.Seq]int)}
	b.recovery = lossRecovery{diedOn: make(map[Unit][]string)}
	b.unrunnable = unrunnableUnits{classes: &b.classes, maxLost: l.MaxLost}
	b.retention = retention{clock: c, events: &b.events, units: units, deps: &b.deps, maxAge: l.Retention, maxCount: l.Retain, hasHistory: !l.NoHistory}
	b.retention.usualCount = l.Retain
	b.order, b.retention.blockers = newOrderTable(), &b.order.failures
	b.singletons = newSingletonTable()
	b.runs = newRunTable()
	b.waiting.cluster.Tasks, b.waiting.cluster.Bytes = l.MaxWaiting, l.MaxWaitingBytes
	return b
}

// Lead starts a term. The caller must first report the workers and their assignments, from reads
// made after the term began. Reads of units from before the term are not trusted: every unit is
// read again before it is assigned.
//
// The service parameter is the current time on ZooKeeper's clock. The knew parameter lists the
// capabilities that this master or any earlier master has supported.
func (b *Board) Lead(service time.Time, knew []string) {
	b.leading, b.unrunnable.everSupported, b.ledSince = true, knew, b.clock.now
	b.clock.serviceStart = service.Add(-b.clock.elapsed())
	b.reset()
	for _, w := range b.workers.sorted() {
		if !w.alive {
			if w.diedAt == 0 { // the worker died before this master started
				b.workers.recordDeath(w)
			}
			// A worker with a generated instance name creates its list and its registration atomically.
			w.seenAlive = w.seenAlive || w.hasList && task.InstanceName(w.name) != w.name
			b.reads.addOrphans(w)
		}
		for u := range w.assigned {
			if r := b.units.get(u.whole()); r != nil && r.isFinal() {
				b.workers.markObsolete(w, u)
			}
		}
	}
}

// StandBy ends the term and abandons all of its pending work.
func (b *Board) StandBy() {
	b.leading = false
	b.reset()
	b.reads.warmup = warmup{due: true}
}

// reset discards the state of a term, and derives each unit's state from the workers' listings.
func (b *Board) reset() {
	b.ready.reset()
	b.limits.reset()
	b.keys.reset()
	b.replacements = nil
	b.directives.reset()
	b.managed.reset()
	b.bulk, b.waiting = nil, waitingLimits{cluster: b.waiting.cluster}
	b.timers.retries, b.timers.expired, b.recovery.lost, b.unrunnable.pending, b.workers.obsolete = nil, nil, nil, nil, nil
	b.reservations, b.starvation, b.preemption, b.forecast = reservationTable{}, starvationScan{}, preemption{}, forecast{}
	b.quarantine, b.specs, b.events.parksLogged = quarantine{}, specCache{}, 0
	clear(b.events.unlisted[:])
	for _, w := range b.workers.sorted() {
		w.reset()
		b.workers.resetShares(w)
		for u, a := range w.assigned {
			if a.stage == creating || a.listing != w.listing {
				b.removeAssignment(w, u)
			}
		}
	}
	b.reads.reset(b.resetUnits())
	b.recheckSuspended()
	b.arrays.reset()
	b.workers.recountAssigned()
	b.workers.resetIndexes()
	b.deps.reset(b.leading, b.retention.add)
	b.resetOrder()
	b.resetSingletons()
	b.resetRuns()
	b.resetIndex()
	b.retention.reset()
}

// resetUnits resets the records of all tasks. In a term, it returns the unassigned tasks that were
// read before the term and may have finished since.
func (b *Board) resetUnits() (unchecked []Unit) {
	b.units.count = [stateCount]int{}
	for u, r := range b.units.all() {
		r.question, r.urgent, r.failures, r.logged = 0, false, 0, false
		if !r.isFinal() {
			if b.deps.forgetSkip(u, b.retention.add) {
				r.class = unread
			}
			if r.state == directive || r.holders > 0 || len(b.unrunnable.unsupported(r)) > 0 || b.classes.of(r).isArray || b.classes.of(r).isManaged {
				// Force a new read, because control requests, jobs and array element states are discarded
				// when a term ends. An assigned task may have been edited since it was read.
				r.class = unread
			}
			r.readAt, r.isNew = 0, false
			switch {
			case r.holders > 0:
				r.state = assigned
			case r.state == held && r.class != unread: // see readQueue.nextUnchecked
			case r.state == awaitingDeps && r.class != unread:
			case r.state != delayed:
				r.state = waiting
				b.ready.add(u, r)
			}
			if r.holders == 0 && b.leading && (r.class != unread || r.state == delayed) {
				unchecked = append(unchecked, u)
			}
		}
		b.units.addToCounts(r, 1)
	}
	return unchecked
}

// Tick sets the current time and fires due timers. Call it at the start of every round.
func (b *Board) Tick(now time.Time) {
	b.clock.now, b.clock.alarm = now, time.Time{}
	if b.clock.elapsed() > throughputWarmup {
		b.throughput.tick(now, max(0, b.units.count[waiting]+b.units.count[unresolved]+b.arrays.recentWaiting()))
	}
	b.keys.tick()
	b.workers.casualties.expire(b.clock.elapsed())
	for u, r := range b.timers.dueDelays {
		if r.readAt = 0; b.classes.of(r).isManaged { // the start time may have been edited, and no read precedes a job
			b.reread(u, r, "")
		} else {
			b.enqueue(u, r)
		}
	}
	if b.leading {
		b.timers.collectExpired()
	}
	for u, r := range b.timers.dueRetries {
		switch r.state {
		case parked:
			b.reread(u, r, "")
		case ended: // an earlier attempt to move the task to the history failed
			b.retention.add(overdue(u))
		}
	}
}

// Alarm returns the deadline for the next call of [Board.Tick], or the zero time if no call is
// needed.
func (b *Board) Alarm() time.Time {
	b.timers.setAlarm(b.leading)
	b.keys.setAlarm()
	return b.clock.alarm
}

// IsCalm reports whether no unit is waiting for a slot, for a dependency or for the master to
// execute it. While that is true, the caller may delay reporting changes in a worker's assignments,
// because they have no immediate consequence.
func (b *Board) IsCalm() bool {
	count := &b.units.count
	// Exclude unread units: they may get a slot as soon as they are read, so they are not known to
	// be waiting for one.
	examined := count[waiting] - b.classes.all[unread].ready
	return examined == 0 && count[awaitingDeps] == 0 && count[directive] == 0 && len(b.arrays.byTask) == 0
}

// Each of many workers causes its own events. The interval between rounds grows with the number of workers, so
// that one round and one write cover several events.
const (
	roundTimePerWorker = time.Microsecond
	minRoundTime       = 100 * time.Microsecond // a shorter interval is not worth a timer
	maxRoundTime       = time.Millisecond
)

// RoundTime returns the minimum interval between two scheduling rounds.
func (b *Board) RoundTime() time.Duration {
	d := time.Duration(len(b.workers.byName)) * roundTimePerWorker
	if d < minRoundTime {
		return 0
	}
	return min(d, maxRoundTime)
}

// maxBusyTime caps the result of [Board.BusyFor].
const maxBusyTime = 25 * time.Millisecond

// BusyFor estimates how long a worker needs to finish half of its prefetched units.
func (b *Board) BusyFor(name string) time.Duration {
	w := b.workers.byName[name]
	if w == nil || !w.alive {
		return 0
	}
	half := float64(len(w.assigned)-w.reg.Slots) / 2
	if half < 1 {
		return 0
	}
	return time.Duration(min(half/w.rate.at(b.clock.now)*float64(time.Second), float64(maxBusyTime)))
}

// News is a scheduler event that the master logs.
type News struct {
	Kind   NewsKind
	Worker string
	Task   task.ID // set for TaskNotDeleted and TaskParked
	Why    string  // the cause of TaskParked, or the states of UnlistedTransition
	Count  int     // for WorkerLeft, the number of tasks that the worker had
	Died   bool    // for WorkerLeft, whether the exit looks abnormal; it is false if the worker was idle or temporary when its session expired
	Tally  Tally   // set for TasksMoved
}

// NewsKind is the type of a scheduler event.
type NewsKind uint8

// The event types.
const (
	WorkerJoined   NewsKind = iota
	WorkerLeft              // the worker's registration is gone
	TasksMoved              // all tasks of a dead worker have been recovered
	WorkerRefuses           // ZooKeeper rejects assignments to the worker
	TaskNotDeleted          // the task cannot be moved to the history
	TaskParked              // a read or write for the task failed and will be retried

	UnlistedTransition // a unit changed its state in a way that the transition table does not list
)

// TakeNews returns the events since the last call.
func (b *Board) TakeNews() []News {
	news := b.events.pending
	b.events.pending = nil
	return news
}

// An eventLog buffers events until the master takes them.
type eventLog struct {
	pending     []News
	parksLogged int                  // TaskParked events in this term
	unlisted    [stateCount]stateSet // UnlistedTransition events in this term
}

func (l *eventLog) add(n News) { l.pending = append(l.pending, n) }

// shift removes and returns the first element of a non-empty FIFO queue.
func shift[T any](queue *[]T) T {
	first := (*queue)[0]
	*queue = (*queue)[1:]
	return first
}
