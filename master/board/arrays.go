package board

import (
	"container/heap"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/master/internal/arrays"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// An arrayTable tracks the job arrays that are in progress.
//
// An array stays in its class's ready queue while it has elements to assign, so it is ordered and
// placed like any other task. Whenever the array gets a slot, its next range of elements is
// assigned to that slot. Each range is a separate [Unit].
//
// The element states are read when the array reaches the head of its queue, or immediately if some
// elements have already run. ZooKeeper is the source of truth: the states are read again after any
// unexpected result, and before the array ends.
type arrayTable struct {
	clock *clock
	units *unitTable
	ready *readySet

	byTask map[task.Seq]*activeArray
	sizes  map[task.Seq]int // the element count of every unfinished array
	unread []Unit           // arrays whose element states must be read; entries may be stale

	concurrency map[task.Seq]int // [task.Array].Together of the unfinished arrays that set it

	// A round visits only the arrays that have changed or whose alarm is due.
	changed indexedSet[task.Seq] // includes all dirty arrays
	alarms  timerHeap            // times are clock.elapsed values; an entry is stale unless it matches activeArray.alarm
	version uint32               // see [Board.ArraysVersion]

	counted elementCounts
}

// An activeArray is an array that has begun or is about to begin.
type activeArray struct {
	*arrays.Array // the element states; nil if they must be read

	generation   uint32    // incremented by each read of the element states
	hasBegun     bool      // some element has been assigned or has finished
	beingRead    bool      // a read is queued or in flight
	isEdited     bool      // the spec was edited during that read
	parkedUntil  time.Time // no read starts before this time
	missing      int       // znodes that the client has yet to create
	others       int       // number of children other than worker reports, at the time the missing field was set
	progressAt   time.Time // when the missing field last changed
	maxRanges    int       // the spec's limit on concurrently running elements; 0 means unlimited
	perWorker    int       // the same limit for each worker
	lastAssigned time.Time // when a range was last assigned in this term

	interval      time.Duration // the spec's minimum time between two assignments
	nextStart     time.Time     // no range is assigned before this time; zero once it has passed
	finishRunning bool          // the failure limit does not cancel running elements

	failures  arrayFailures
	numbering *task.Array // the part of the spec that maps positions to numbers; nil before the first read

	wasRead     bool // the lastWaiting field is valid
	lastWaiting int  // the number of waiting elements when the states were last discarded

	reportDue time.Time // when to stop waiting for a range's last report; see awaitsReport

	ranges      int // ranges that are assigned or being assigned
	assigning   int // ranges that are being assigned
	moving      int // other moves in flight for the array's elements
	endRequests []endRequest
	expired     bool      // an endRequest for the array's expiry has been added in this term
	dirty       bool      // the next round must process the array
	due         time.Time // when to process the array again; zero if there is no need

	// These fields are as of the end of the last round in which the array had changed.
	alarm   time.Duration // the result of arrayTable.alarmOf as a clock.elapsed value; 0 if there is none
	watched uint32        // the result of activeArray.watchedGeneration

	readWhileRunning bool // the last read found unreported elements on workers
}

// Saving holds the element states that a SaveElements move writes.
type Saving = arrays.Write

// allElements returns a range that covers every possible element of u's task.
func allElements(u Unit) Unit { return Unit{u.Task, 0, task.MaxElements} }

// get returns the array to which u belongs, creating the entry if necessary. The caller may change the array.
func (t *arrayTable) get(u Unit) *activeArray {
	if t.byTask[u.Task] == nil {
		t.byTask[u.Task] = &activeArray{}
	}
	return t.find(u)
}

// find is like [arrayTable.get], but returns nil if the array is not active.
func (t *arrayTable) find(u Unit) *activeArray {
	a := t.byTask[u.Task]
	if a != nil {
		t.changed.set(u.Task, true)
	}
	return a
}

func (t *arrayTable) delete(seq task.Seq) {
	delete(t.byTask, seq)
	t.changed.set(seq, false)
	t.version++
}

// markDirty is like [arrayTable.get], and also makes the next scheduling round process the array.
func (t *arrayTable) markDirty(u Unit) *activeArray {
	a := t.get(u)
	a.dirty = true
	return a
}

// invalidate discards the element states, so that they are read again.
func (a *activeArray) invalidate() {
	if a.Array != nil {
		a.wasRead, a.lastWaiting = true, a.Waiting()
	}
	a.Array, a.dirty = nil, true
}

// reset runs at the start and end of a term. It keeps only the ranges that workers hold.
func (t *arrayTable) reset() {
	t.unread, t.alarms, t.changed = nil, nil, indexedSet[task.Seq]{}
	t.version++
	for u, r := range t.units.ranges {
		if r.holders == 0 {
			t.units.delete(u)
			t.byTask[u.Task].ranges--
			continue
		}
		r.question, r.urgent, r.readAt, r.failures, r.logged, r.state = 0, false, 0, 0, false, assigned
		r.class = unread // the array may have been edited since it was read
		t.units.addToCounts(r, 1)
	}
	for seq, a := range t.byTask {
		if a.ranges == 0 {
			t.delete(seq)
			continue
		}
		*a = activeArray{ranges: a.ranges, dirty: true, hasBegun: true}
		t.changed.set(seq, true)
	}
}

// rangeRemoved decrements an array's count of assigned ranges. On a standby, it drops the array
// when no assigned range remains.
func (t *arrayTable) rangeRemoved(u Unit, leading bool) {
	if a := t.markDirty(u); !leading && a.ranges == 1 {
		t.delete(u.Task)
	} else {
		a.ranges--
	}
}

// dirtyArrays returns the arrays that are dirty or whose alarm is due, oldest first.
func (t *arrayTable) dirtyArrays() (dirty []task.Seq) {
	for len(t.alarms) > 0 && t.alarms[0].at <= int64(t.clock.elapsed()) {
		if a := t.find(heap.Pop(&t.alarms).(timer).unit); a != nil && a.alarm <= t.clock.elapsed() {
			a.alarm = 0
		}
	}
	for _, seq := range t.changed.items {
		a := t.byTask[seq]
		if at := t.alarmOf(a); a.dirty || !at.IsZero() && !t.clock.now.Before(at) {
			a.dirty = true
			dirty = append(dirty, seq)
		}
	}
	slices.SortFunc(dirty, task.Seq.Compare)
	return dirty
}

// alarmOf returns when an array must be processed again. It returns the zero time if only the result of a
// read or move can change the array.
func (t *arrayTable) alarmOf(a *activeArray) (at time.Time) {
	at = async.Earliest(a.due, a.nextStart)
	if a.Array == nil && !a.beingRead {
		at = async.Earliest(at, a.parkedUntil)
	}
	if a.Array != nil && a.moving == 0 {
		if next := a.Alarm(); !next.IsZero() {
			at = async.Earliest(at, t.clock.local(next))
		}
	}
	return at
}

// endRound records the alarms of the changed arrays, and requests a Tick for the earliest array that must be
// processed.
func (t *arrayTable) endRound() {
	for i := t.changed.len() - 1; i >= 0; i-- { // backward, because the loop removes items
		seq := t.changed.items[i]
		a := t.byTask[seq]
		if watched := a.watchedGeneration(); watched != a.watched {
			a.watched = watched
			t.version++
		}
		if a.dirty {
			t.clock.wakeAt(t.clock.now)
			continue
		}
		t.changed.set(seq, false)
		if at := t.alarmOf(a); at.IsZero() {
			a.alarm = 0
		} else if alarm := max(1, at.Sub(t.clock.start)); alarm != a.alarm {
			a.alarm = alarm
			heap.Push(&t.alarms, timer{at: int64(alarm), unit: Unit{Task: seq}})
		}
	}
	for len(t.alarms) > 0 {
		if a := t.byTask[t.alarms[0].unit.Task]; a != nil && int64(a.alarm) == t.alarms[0].at {
			t.clock.wakeAt(t.clock.start.Add(a.alarm))
			return
		}
		heap.Pop(&t.alarms)
	}
}

// watchedGeneration returns the array's generation if the caller must watch its children, and 0 otherwise.
func (a *activeArray) watchedGeneration() uint32 {
	if a.Array == nil && a.missing == 0 {
		return 0
	}
	return a.generation
}

// updateQueue adds an array to its ready queue if it has elements to assign, and removes it otherwise.
func (t *arrayTable) updateQueue(u Unit, r *record, a *activeArray) {
	if r.state != waiting && r.state != dispatched {
		return
	}
	hasNext := a.hasNext()
	// Take the array out of its queue. If its death count has changed, it may belong in the other
	// of its class's two queues.
	if r.state == waiting && (!hasNext || uint16(a.Alone()) != r.deaths) {
		t.units.setState(r, dispatched)
	}
	if hasNext && r.state == dispatched {
		r.deaths = uint16(a.Alone())
		t.units.setState(r, waiting)
		t.ready.add(u, r)
		t.ready.sort() // sort immediately, because the current scheduling round is using the queues
	}
}

// hasNext reports whether another range of the array may be assigned.
func (a *activeArray) hasNext() bool {
	hasUnsentOrder := slices.ContainsFunc(a.endRequests, func(e endRequest) bool { return !e.sent })
	return !hasUnsentOrder && a.nextStart.IsZero() && (a.maxRanges == 0 || a.ranges < a.maxRanges) && a.HasNext() && !a.awaitsReport() && !a.TooManyFailed()
}

// awaitsReport reports whether a range's assignment is gone although its last report has not been
// read. That report may contain the failure that reaches the array's failure limit.
func (a *activeArray) awaitsReport() bool { return a.Unreported() > a.ranges }

// reportTimeout is how long the master waits for a range's last report before it reads the array
// again. An assignment that was deleted by hand has no report.
const reportTimeout = 2 * time.Second

// isReportOverdue reports whether awaitsReport has been true for reportTimeout. If that time has
// not passed, it schedules another check.
func (a *activeArray) isReportOverdue(now time.Time) bool {
	switch {
	case !a.awaitsReport():
		a.reportDue = time.Time{}
		return false
	case a.reportDue.IsZero():
		a.reportDue = now.Add(reportTimeout)
	case !now.Before(a.reportDue):
		a.reportDue = time.Time{}
		return true
	}
	a.due = a.reportDue
	return false
}

// suspend takes an unreadable array out of its ready queue, so that it does not block other tasks, and
// delays its next read.
func (t *arrayTable) suspend(r *record, a *activeArray) {
	if r.state == waiting {
		t.units.setState(r, dispatched)
	}
	a.parkedUntil = t.clock.now.Add(parkTime)
}

// saveEnded handles the result of a SaveElements move.
func (t *arrayTable) saveEnded(u Unit, result Result) {
	a := t.markDirty(u)
	a.moving = max(0, a.moving-1)
	switch {
	case a.Array == nil:
	case result == Done:
		a.Written(t.clock.serviceNow())
	default:
		a.invalidate()
		a.parkedUntil = t.clock.now.Add(workerPause)
	}
}

// nextRead returns the next read of an array's element states.
func (t *arrayTable) nextRead(workers *workerTable) (Question, bool) {
	for len(t.unread) > 0 {
		u := shift(&t.unread)
		if a := t.byTask[u.Task]; a == nil || !a.beingRead {
			continue
		}
		q := Question{Unit: u, Read: Elements}
		for v, w := range workers.rangesOf(u.Task) {
			q.Owing = append(q.Owing, Owing{w.name, v})
		}
		return q, true
	}
	return Question{}, false
}

// advanceArrays plans all moves for arrays except assignments.
func (p *planner) advanceArrays() {
	t := &p.b.arrays
	if len(t.byTask) == 0 {
		return
	}
	for _, seq := range t.dirtyArrays() {
		if p.budget <= 0 {
			return // the remaining arrays stay dirty
		}
		a := t.byTask[seq]
		a.dirty, a.due = false, time.Time{}
		if !t.clock.now.Before(a.nextStart) {
			a.nextStart = time.Time{}
		}
		p.advanceArray(Unit{Task: seq}, a)
	}
}

// advanceArray loads, saves, cancels or ends one array, as its state requires.
func (p *planner) advanceArray(u Unit, a *activeArray) {
	b := p.b
	r := b.units.get(u)
	if r == nil || r.isFinal() {
		if a.ranges == 0 {
			b.arrays.delete(u.Task)
		}
		return
	}
	if a.Array != nil && a.isReportOverdue(b.clock.now) {
		a.invalidate()
	}
	if a.Array == nil {
		p.loadElements(u, r, a)
		return
	}
	a.Resume(b.clock.serviceNow())
	if a.TooManyFailed() && !(a.finishRunning && a.ranges > 0) {
		a.addEndRequest(endRequest{unit: allElements(u), letter: array.Cancelled})
	}
	p.executeEndRequests(a)
	if a.moving == 0 {
		if w := a.Write(b.clock.serviceNow()); w != nil {
			a.moving++
			p.add(Move{Kind: SaveElements, Unit: u, Saving: w})
		}
	}
	b.arrays.updateQueue(u, r, a)
	if a.ranges+a.moving == 0 {
		a.ForgetDeaths()
	}
	if a.ranges+a.moving+len(a.endRequests) > 0 || !a.IsIdle() || r.state == moving || r.state == unresolved || r.state == parked {
		return
	}
	if !a.IsOver() {
		// Delay a read that would return the same states. If ranges were running during the last read, they have
		// ended since, and their reports may not have arrived yet.
		if a.IsFresh() && !a.readWhileRunning {
			a.parkedUntil = b.clock.now.Add(parkTime)
		}
		a.invalidate()
		p.loadElements(u, r, a)
		return
	}
	counts := a.Counts()
	m := Move{Kind: EndArray, Unit: u, Attempt: int(r.attempts) + 1, Status: counts.Status(), Counts: counts.Encode()}
	m.Outcome, m.Warnings, m.Warning = task.Outcome(m.Status), a.Warnings(), a.Warning()
	if source, ok := b.deps.elementSource(u); ok && m.Status == task.StatusSkipped {
		m.Because, m.Why = source, fmt.Sprintf("%d of %d elements did not run, because their counterparts in %s did not succeed", counts.Skipped, counts.All(), source.ID())
	}
	p.add(m)
}

// incompleteTimeout is how long a client may take between creating two znodes of an array.
const incompleteTimeout = 10 * time.Minute

// loadElements queues a read of an array's element states, unless the read has to wait. An incomplete array
// has no element states, so it ends as a whole: when it is cancelled, or when its client has stopped creating its znodes.
func (p *planner) loadElements(u Unit, r *record, a *activeArray) {
	switch now := p.b.clock.now; {
	case a.missing > 0 && !now.Before(a.progressAt.Add(incompleteTimeout)) && (r.state == waiting || r.state == dispatched):
		p.add(Move{
			Kind: Refuse, Unit: u, Attempt: int(r.attempts) + 1,
			Why: fmt.Sprintf("the array is incomplete: %d znodes are missing, and its client has created none for %v", a.missing, incompleteTimeout),
		})
	case a.beingRead || a.assigning+a.moving > 0: // wait for the pending read or move; its result marks the array dirty
	case a.missing > 0 && a.isCancelled() && (r.isPending() || r.state == dispatched):
		p.add(Move{Kind: Cancel, Unit: u, Attempt: int(r.attempts) + 1, Bulk: true}) // Board.arrayEnded requeues the requests.
	case now.Before(a.parkedUntil):
	default:
		a.beingRead, a.parkedUntil = true, time.Time{}
		p.b.arrays.unread = append(p.b.arrays.unread, u)
	}
}

// elementsRead handles the read of an array's element states.
func (b *Board) elementsRead(u Unit, answer Answer) {
	a, r := b.arrays.find(u), b.units.get(u)
	if a == nil || !a.beingRead {
		return // the question is from an earlier term
	}
	if a.isEdited {
		answer.Inline = ""
	}
	a.beingRead, a.isEdited, a.dirty = false, false, true
	err := answer.Err
	switch {
	case r == nil || r.isFinal():
		return
	// The task has ended, is deleted or is not an array. An ordinary read of the task handles these
	// cases.
	case answer.Ended || answer.Deleted || err == nil && answer.Spec.Array == nil:
		a.parkedUntil = b.clock.now.Add(parkTime)
		b.reads.addUrgent(Question{Unit: u})
		return
	case err == nil && answer.Elements.Missing > 0:
		if a.progressAt.IsZero() || a.missing != answer.Elements.Missing {
			a.progressAt = b.clock.now
		}
		a.missing, a.others = answer.Elements.Missing, answer.Elements.Others
		b.arrays.suspend(r, a) // Board.PartsRead resumes the array early if more znodes appear
		a.generation++
		return
	}
	if err == nil {
		a.Array, err = arrays.New(answer.Spec, answer.Elements, b.clock.serviceNow())
	}
	if err != nil {
		b.arrays.suspend(r, a)
		b.events.add(News{Kind: TaskParked, Task: u.ID(), Why: err.Error()})
		return
	}
	a.generation++
	a.readWhileRunning = len(answer.Elements.Owed) > 0
	b.observeParts(u, a, answer.Elements.Parts)
	a.missing, a.maxRanges, a.perWorker = 0, answer.Spec.Array.Together, answer.Spec.Array.PerWorker
	a.numbering = &task.Array{Count: answer.Spec.Array.Count, First: answer.Spec.Array.First, Step: answer.Spec.Array.Step}
	a.interval, a.finishRunning = time.Duration(answer.Spec.Array.Interval), answer.Spec.Array.FinishRunning
	if a.interval > 0 && a.lastAssigned.IsZero() && (a.ranges > 0 || a.Waiting() < a.Counts().All()) { // the previous master may have just assigned an element
		a.nextStart = b.clock.now.Add(a.interval)
	}
	for i := range a.endRequests { // Reapply the end requests, because their effects may not have been saved.
		e := &a.endRequests[i]
		a.End(e.unit.Elements(), e.letter)
		e.sent, e.saves = false, a.Saves()
	}
	b.specs.put(u, answer.Inline, true)
}

// arrayEnded cleans up after an array has finished or was removed. It does nothing for other tasks.
// The array's assigned ranges become obsolete, and pending requests to cancel its elements are
// requeued.
func (b *Board) arrayEnded(u Unit) {
	if u.IsRange() {
		return
	}
	delete(b.arrays.sizes, u.Task)
	delete(b.arrays.concurrency, u.Task)
	a := b.arrays.find(u)
	if a == nil {
		return
	}
	for v, w := range b.workers.rangesOf(u.Task) {
		b.workers.markObsolete(w, v)
	}
	for _, e := range a.endRequests {
		b.directives.retryEndRequest(e)
	}
	if a.Array, a.endRequests, a.dirty = nil, nil, true; a.ranges == 0 {
		b.arrays.delete(u.Task)
	}
}

// Arrays yields the arrays whose children the caller must watch, each with a generation number. The number
// changes whenever the array is read again, which invalidates earlier results of the watch.
func (b *Board) Arrays() iter.Seq2[Unit, uint32] {
	return func(yield func(Unit, uint32) bool) {
		for seq, a := range b.arrays.byTask {
			if a.watchedGeneration() != 0 && !yield(Unit{Task: seq}, a.generation) {
				return
			}
		}
	}
}

// ArraysVersion returns a number that a scheduling round changes if the result of [Board.Arrays] has changed.
func (b *Board) ArraysVersion() uint32 { return b.arrays.version }

// PartsRead passes an array's worker reports to the board. The reading parameter is the generation
// number from [Board.Arrays]. The others parameter counts the array's children that are not
// reports; a change in that count shows that the client is creating more of them.
func (b *Board) PartsRead(u Unit, reading uint32, parts []arrays.Part, others int) {
	switch a := b.arrays.find(u); {
	case a == nil || a.generation != reading:
	case a.Array != nil:
		a.Reported(parts)
		b.observeParts(u, a, parts)
		a.dirty = a.dirty || len(parts) > 0
	case a.missing > 0 && others != a.others:
		a.parkedUntil, a.dirty = time.Time{}, true
	}
}
