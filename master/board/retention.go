package board

import (
	"cmp"
	"slices"
	"time"

	"github.com/mwqueue/mw/task"
)

// A retention value decides when finished tasks move to the history.
type retention struct {
	clock    *clock
	events   *eventLog
	units    *unitTable
	deps     *dependencies
	blockers *orderFailures
	maxAge   time.Duration // see Limits.Retention
	maxCount int           // usualCount, or less while memory is scarce

	usualCount int // see Limits.Retain

	hasHistory bool // see Limits.NoHistory
	early      earlyArchival

	order       []endedUnit // finished tasks by end time; entries may be stale
	inFlight    int         // moves without a result
	retiring    int         // the Retire moves among them
	nextTrim    time.Time   // when to trim the history; zero if not scheduled yet
	pausedUntil time.Time   // no task moves before this time
	logged      bool        // a TaskNotDeleted event has been emitted in this term

	// keptArrays holds the end times of arrays that keep their znodes until the history deletes them. It is
	// cleared when the term ends.
	keptArrays map[Unit]int64

	// newFailures holds the failed tasks that no move has named in this term. Entries may be stale.
	newFailures []Unit

	results  keptResults
	reserved reservedTasks
}

type endedUnit struct {
	since int64 // end time in Unix milliseconds on ZooKeeper's clock; 0 means overdue
	unit  Unit
}

// overdue returns an entry for u that is due to move to the history immediately.
func overdue(u Unit) endedUnit { return endedUnit{unit: u} }

// add registers a finished task.
func (rt *retention) add(e endedUnit) { rt.order = insertByEnd(rt.order, e) }

// insertByEnd inserts a task into a list that is sorted by end time. The task nearly always goes last.
func insertByEnd(order []endedUnit, e endedUnit) []endedUnit {
	at := len(order)
	if at > 0 && order[at-1].since > e.since {
		at, _ = slices.BinarySearchFunc(order, e, func(x, y endedUnit) int { return cmp.Compare(x.since, y.since) })
	}
	return slices.Insert(order, at, e)
}

// reset runs at the start and end of a term. A finished task that is missing from rt.order is added
// back, and is due to move to the history immediately.
func (rt *retention) reset() {
	rt.inFlight, rt.nextTrim, rt.pausedUntil, rt.logged, rt.keptArrays = 0, time.Time{}, time.Time{}, false, make(map[Unit]int64)
	rt.retiring, rt.early, rt.newFailures = 0, earlyArchival{}, nil
	known := make(map[Unit]bool, len(rt.order))
	for _, e := range slices.Concat(rt.order, rt.results.order) {
		known[e.unit] = true
	}
	for u, r := range rt.units.all() {
		if _, isReserved := rt.reserved.tasks[u]; r.state == ended && !known[u] && !isReserved {
			rt.add(overdue(u))
		}
		rt.noteIfFailed(u, r)
	}
}

func (rt *retention) noteIfFailed(u Unit, r *record) {
	if r.state == ended && !u.IsRange() && statuses[r.status].IsFailure() {
		rt.newFailures = append(rt.newFailures, u)
	}
}

// takeNewFailures returns the value for [Move].NewFailures. It omits the tasks that are moving to the history.
func (rt *retention) takeNewFailures() (failures []Unit) {
	for ; len(rt.newFailures) > 0 && len(failures) < retireBatch; rt.newFailures = rt.newFailures[1:] {
		if r := rt.units.get(rt.newFailures[0]); r != nil && r.state == ended {
			failures = append(failures, rt.newFailures[0])
		}
	}
	return failures
}

const (
	// minRetention is how long a finished task stays regardless of the count limit, so that waiting clients
	// can read its status.
	minRetention = 5 * time.Second

	// retireBatch is the maximum number of tasks that move to the history together, with one multi
	// per history znode. Larger batches would occupy ZooKeeper for too long, and smaller batches
	// would rewrite the same znode repeatedly.
	//
	// To fill the batches, tasks start moving only when a limit is exceeded by a margin. The margin
	// is 1/countSlack of the count limit, or 1/ageSlack of the age limit.
	retireBatch = 1000
	countSlack  = 40
	ageSlack    = 60

	// The cluster counts as busy if at least busyTasks tasks have finished within the last
	// minRetention. While it is busy, moves to the history are postponed so that they do not
	// compete with tasks for ZooKeeper's capacity. They resume if the count limit is exceeded by
	// busyExtra tasks.
	busyTasks = 1000
	busyExtra = 10_000

	// busySlack is the margin on minRetention in a busy cluster. Without it, each batch would hold only the few
	// tasks that reached minRetention during the previous batch, and would compress a whole block again.
	busySlack = 250 * time.Millisecond

	// The history is first trimmed when a term has lasted for trimAfter, and then at intervals of
	// trimEvery.
	trimAfter = time.Minute
	trimEvery = time.Hour

	// retirePause is how long all moves to the history pause after ZooKeeper has rejected one. It
	// is also the initial retry delay of the rejected task. That delay doubles up to
	// maxRetireDoublings times.
	retirePause        = 5 * time.Second
	maxRetireDoublings = 9
)

// Outgoing returns the Retire, Erase and TrimHistory moves that are due. It returns none while earlier ones are
// in flight. The slice is valid until all of its results have been reported.
func (b *Board) Outgoing() []Move {
	b.checkGraphLoaded()
	moves := b.nextRemoval()
	if len(moves) == 0 {
		moves = b.retention.dueMoves(b.bulk.awaitsFirstSearch())
	}
	if len(moves) > 0 && len(b.deps.predecessors) > 0 {
		moves[0].Needed = b.retention.neededArrays()
	}
	for i := range moves {
		if moves[i].Kind == Retire {
			b.retention.retiring++
		}
	}
	return moves
}

// neededArrays returns the kept arrays that have unfinished successors.
func (rt *retention) neededArrays() map[Unit]bool {
	needed := make(map[Unit]bool)
	for u := range rt.keptArrays {
		if rt.deps.predecessors[u] != nil {
			needed[u] = true
		}
	}
	return needed
}

// dueMoves returns the next moves to the history. With keepReserved, it releases no reserved task.
func (rt *retention) dueMoves(keepReserved bool) (out []Move) {
	c := rt.clock
	if rt.inFlight > 0 || c.waitUntil(rt.pausedUntil) {
		return nil
	}
	if rt.nextTrim.IsZero() {
		rt.nextTrim = c.now.Add(trimAfter)
	}
	if !c.now.Before(rt.nextTrim) {
		rt.nextTrim = c.now.Add(trimEvery)
		out = append(out, Move{Kind: TrimHistory})
	}
	c.wakeAt(rt.nextTrim)
	if !keepReserved {
		rt.releaseReserved()
	}
	out = rt.dueResults(out)
	excess := rt.excess()
	slack := rt.maxAge / ageSlack // only the first task of a batch must exceed the age limit by this margin
	shortest := minRetention
	if excess >= busyExtra && rt.busyFor() > 0 {
		shortest += busySlack
	}
	var due []endedUnit
	all := rt.order
	for len(out)+len(due) < retireBatch && len(rt.order) > 0 && !rt.deps.isIncomplete() {
		e := rt.order[0]
		if r := rt.units.get(e.unit); r != nil && r.state == ended && !rt.blockers.pin(e) && !rt.deps.pin(e) {
			keep := rt.maxAge + slack
			if excess > 0 {
				keep = min(keep, shortest)
			}
			if rest := keep - c.serviceNow().Sub(time.UnixMilli(e.since)); rest > 0 {
				c.wakeAt(c.now.Add(rest))
				break
			}
			due = append(due, e)
			slack, shortest = 0, minRetention
			excess--
		}
		rt.order = rt.order[1:]
	}
	if len(due) == retireBatch && len(rt.order) > 0 {
		var postponed []endedUnit
		due, postponed = withoutBlock(due, task.HistoryOf(rt.order[0].unit.Task))
		rt.order = all[len(all)-len(rt.order)-len(postponed):]
		copy(rt.order, postponed)
	}
	out = rt.retireDue(out, due)
	if early := rt.earlyMoves(); len(early) > 0 {
		out = append(early, out...)
	}
	if len(out) > 0 {
		out[0].NewFailures = rt.takeNewFailures()
	}
	rt.inFlight = len(out)
	return out
}

// withoutBlock splits off the tasks of history block n. A full batch leaves the block that the next batch continues
// to that batch, so that the block is written once.
func withoutBlock(tasks []endedUnit, n task.Seq) (others, ofBlock []endedUnit) {
	others = slices.DeleteFunc(tasks, func(e endedUnit) bool {
		if task.HistoryOf(e.unit.Task) != n || len(ofBlock) == task.HistoryBlock {
			return false
		}
		ofBlock = append(ofBlock, e)
		return true
	})
	return others, ofBlock
}

// retireDue starts the moves of the due tasks, and appends them to out.
func (rt *retention) retireDue(out []Move, due []endedUnit) []Move {
	out = slices.Grow(out, len(due))
	for _, e := range due {
		r := rt.units.get(e.unit)
		if r.state != ended { // the task is listed twice
			continue
		}
		m := rt.retire(e, r)
		if rt.results.maxBytes > 0 {
			m.KeepResultsSince = max(1, rt.clock.serviceNow().Add(-rt.maxAge).UnixMilli())
		}
		out = append(out, m)
	}
	return out
}

// retire starts the move of a finished task to the history.
func (rt *retention) retire(e endedUnit, r *record) Move {
	rt.units.setState(r, moving)
	m := Move{Kind: Retire, Unit: e.unit}
	if e.since != 0 {
		m.Status, m.Ended = statuses[r.status], time.UnixMilli(e.since)
	}
	return m
}

// excess returns how many tasks must move to the history because of the count limit.
func (rt *retention) excess() int {
	n := rt.surplus()
	if n < max(1, rt.maxCount/countSlack) {
		return 0
	}
	if rest := rt.busyFor(); rest > 0 && n < busyExtra {
		rt.clock.wakeAt(rt.clock.now.Add(rest))
		return 0
	}
	return n
}

// surplus returns the number of finished tasks that can move to the history, minus the count limit.
func (rt *retention) surplus() int {
	kept := rt.deps.pinned + len(rt.blockers.pinned) + len(rt.keptArrays) + len(rt.results.sizes) + len(rt.reserved.tasks)
	return rt.units.count[ended] - kept - len(rt.early.due) - rt.maxCount
}

// busyFor returns how much longer the cluster counts as busy if no further task finishes.
func (rt *retention) busyFor() time.Duration {
	if len(rt.order) < busyTasks {
		return 0
	}
	return minRetention - rt.clock.serviceNow().Sub(time.UnixMilli(rt.order[len(rt.order)-busyTasks].since))
}

// backOff pauses retention after ZooKeeper rejected a Retire move, and returns the task's retry delay.
func (rt *retention) backOff(u Unit, r *record) time.Duration {
	rt.pausedUntil = rt.clock.now.Add(retirePause)
	delay := retirePause << min(r.failures, maxRetireDoublings)
	r.failures = min(r.failures+1, maxRetireDoublings)
	if !rt.logged {
		rt.logged = true
		rt.events.add(News{Kind: TaskNotDeleted, Task: u.ID()})
	}
	return delay
}

// retireFailed handles a Retire move that did not delete the task.
func (b *Board) retireFailed(m Move, r *record, result Result) {
	u := m.Unit
	b.retention.inFlight--
	if result == Outdated && r.failures < maxMoveFailures {
		r.failures++
		b.reread(u, r, "") // the task's status znode may have been deleted
		return
	}
	b.units.setState(r, ended)
	// Unblock any successors that were read while the move was in flight.
	b.deps.resolve(u, task.Status(r.status.String()), b.enqueue)
	switch {
	case result == Kept && m.Reserved:
		b.retention.reserve(m)
	case result == Kept && m.KeptBytes > 0:
		b.retention.results.add(endedUnit{m.Ended.UnixMilli(), u}, m.KeptBytes)
	case result == Kept:
		b.retention.keptArrays[u] = m.Ended.UnixMilli()
	default:
		b.timers.retryAfter(u, r, b.retention.backOff(u, r))
	}
}

// keptResults tracks the finished tasks that exceed the count limit, but keep their znodes because
// the history would drop their results. Such a task stays until the age limit, unless the tasks
// together exceed the byte budget. The oldest tasks then move to the history first.
type keptResults struct {
	maxBytes int // a share of the memory budget

	order []endedUnit  // by end time; entries may be stale
	sizes map[Unit]int // the bytes that each task occupies in ZooKeeper
	bytes int          // the sum of all sizes
}

func (k *keptResults) add(e endedUnit, bytes int) {
	k.forget(e.unit)
	if k.sizes == nil {
		k.sizes = make(map[Unit]int)
	}
	k.order = insertByEnd(k.order, e)
	k.sizes[e.unit] = bytes
	k.bytes += bytes
}

func (k *keptResults) forget(u Unit) {
	k.bytes -= k.sizes[u]
	delete(k.sizes, u)
}

// dueResults appends Retire moves for the kept tasks that exceed the age limit or the byte budget.
func (rt *retention) dueResults(out []Move) []Move {
	c, k := rt.clock, &rt.results
	slack := rt.maxAge / ageSlack // see dueMoves
	for ; len(out) < retireBatch && len(k.order) > 0 && !rt.deps.isIncomplete(); k.order = k.order[1:] {
		e := k.order[0]
		if r := rt.units.get(e.unit); r != nil && r.state == ended && k.sizes[e.unit] > 0 {
			rest := rt.maxAge + slack - c.serviceNow().Sub(time.UnixMilli(e.since))
			if rest > 0 && k.bytes <= k.maxBytes {
				c.wakeAt(c.now.Add(rest))
				break
			}
			if !rt.deps.pin(e) {
				out, slack = append(out, rt.retire(e, r)), 0
			}
		}
		k.forget(e.unit)
	}
	return out
}
