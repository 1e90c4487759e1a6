package turns

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker/output"
)

// Assigned describes the assignment of a unit (a range of array elements) to this worker.
type Assigned struct {
	Unit     array.Unit
	Instance string // the worker instance that owns the assignment
	Tree     string // identifies the znode tree; see [output.Attempt]
	Record   array.Assignment
	Data     string // the encoded Record, whose unknown fields every report preserves

	// Fence is the zxid that created the assignment, or 0 if the assignment was not read.
	Fence int64

	// Once is true if the elements run at most once.
	Once bool

	// MaxFails is the array's failure limit, or 0 if it has none.
	MaxFails int

	CPUs int // see [array.Part]
}

// newRange returns a report that only deletes the given version of the assignment.
func (a Assigned) newRange(version int32) attempts.Range {
	return attempts.Range{
		Instance: a.Instance, Unit: a.Unit, Path: task.AssignmentPath(a.Instance, task.ID(a.Unit.Name())),
		Fence: a.Fence, Version: version, Uncharged: a.Record.Uncharged, CPUs: a.CPUs,
	}
}

// Element is a running array element.
type Element struct {
	Position int
	Charged  int             // number of earlier attempts that count against the element's retries
	Context  context.Context // cancelled when the element must stop
}

// End is the outcome of an element.
type End struct {
	Letter array.Letter
	Again  task.Duration // the delay before a retry, if any

	CannotStart bool // see [array.Part]

	// Element is the record that the worker stores and serves. The element's result is also written
	// to ZooKeeper if it has at most [array.MaxResult] bytes. Element.Number is 0 if the element
	// did not run.
	output.Element
}

// Turn tracks the progress of one unit (a range of array elements). The methods Next and End must
// be called from one goroutine. The other methods are safe for concurrent use.
type Turn struct {
	Assigned
	runner *Turns

	// The remaining fields are guarded by Turns.mu.
	cursor  *array.Turn
	version int32     // znode version of the assignment
	began   time.Time // when the first element started; zero before that
	running bool
	element Element                 // the current or most recent element
	cancel  context.CancelCauseFunc // cancels element.Context; nil if a new context is needed

	changed bool // there is something to report
	writing bool // a report is in flight
	closed  bool // no element is running, and no more will start
	gone    bool // the assignment has been deleted

	ended       []End // attempts that have not been reported
	cannotStart bool  // some End had CannotStart set since the last report
}

// needsMarks reports whether each element's start must be recorded in ZooKeeper before it runs.
func (a Assigned) needsMarks() bool { return a.Once || a.Record.Marked() }

// Next returns the next element to run. After running it, the caller must call [Turn.End]. ok is
// false if all elements have finished or were handed back. Next blocks while reports lag too far
// behind. If ctx is done or the array has reached its failure limit, the remaining elements are
// handed back.
func (t *Turn) Next(ctx context.Context) (e Element, ok bool) {
	s := t.runner
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		now := time.Now()
		if ctx.Err() != nil || s.failures.atLimit(&t.Assigned, now) {
			t.giveBackLocked()
		}
		if !t.cursor.More() {
			return Element{}, false
		}
		if t.began.IsZero() {
			t.began = now
			s.wakeUp() // starts the timer for handing back unstarted elements
		}
		if !s.isBehindLocked(now) {
			position, charged, ok := t.cursor.Begin()
			if ok {
				t.running = true
				t.beginLocked(ctx, position, charged)
				return t.element, true
			}
			t.changed = true // cursor.Begin may have skipped elements that had already finished
			if !t.cursor.More() {
				return Element{}, false
			}
			s.flushLocked() // a report must mark the next element as started before it can run
		}
		written := s.written
		s.mu.Unlock()
		select {
		case <-written:
		case <-ctx.Done():
		}
		s.mu.Lock()
	}
}

// beginLocked sets the current element. Consecutive elements share one context, which is replaced
// only after it has been cancelled.
func (t *Turn) beginLocked(ctx context.Context, position, charged int) {
	if t.cancel == nil {
		t.element.Context, t.cancel = context.WithCancelCause(ctx)
	}
	t.element.Position, t.element.Charged = position, charged
}

// End records the outcome of the element that [Turn.Next] returned.
func (t *Turn) End(e End) {
	s := t.runner
	s.mu.Lock()
	defer s.mu.Unlock()
	t.cursor.End(e.Letter, e.Again)
	t.running, t.changed, t.cannotStart = false, true, t.cannotStart || e.CannotStart
	if e.Number > 0 {
		t.ended = append(t.ended, e)
	}
	if t.MaxFails > 0 && e.Letter.Failure() {
		now := time.Now()
		if s.failures.add(&t.Assigned, now); s.failures.atLimit(&t.Assigned, now) {
			s.flushLocked() // lets the master stop the other workers
		}
	}
	if result, _ := e.attempt().Result(); len(result) > 0 {
		if s.resultBytes += len(result); s.resultBytes >= maxResultBytes {
			s.hurryLocked()
		}
	}
	if s.since.IsZero() {
		s.since = time.Now()
		s.wakeUp()
	}
}

func (e End) attempt() attempts.ElementAttempt {
	return attempts.ElementAttempt{Position: e.Position, Number: e.Number, Letter: e.Letter, Took: e.Took, Record: e.Record}
}

// GiveBack hands back the unit's unstarted elements, so that other workers can run them.
func (t *Turn) GiveBack() {
	t.runner.mu.Lock()
	defer t.runner.mu.Unlock()
	t.giveBackLocked()
}

func (t *Turn) giveBackLocked() {
	if !t.cursor.More() {
		return
	}
	t.cursor.GiveBack()
	t.changed = true
	t.runner.hurryLocked()
}

// Close declares that [Turn.Next] will not be called again. The remaining elements are handed back,
// and the assignment will be deleted. Close reports whether the assignment is already gone.
func (t *Turn) Close() (gone bool) {
	t.runner.mu.Lock()
	defer t.runner.mu.Unlock()
	t.giveBackLocked()
	t.closed, t.changed = true, true
	if t.cancel != nil {
		t.cancel(nil) // releases the context
	}
	t.runner.hurryLocked()
	return t.gone
}

// Drop is called instead of [Turn.Close] if the unit's assignment was revoked.
func (t *Turn) Drop() {
	t.runner.mu.Lock()
	defer t.runner.mu.Unlock()
	t.runner.dropLocked(t)
}

// cancelLocked cancels the elements in r, including the running element.
func (t *Turn) cancelLocked(r array.Range, cause error) {
	t.cursor.Cancel(r)
	if t.runsLocked(r) && t.cancel != nil {
		t.cancel(cause)
		t.cancel = nil // the next element needs a new context
	}
}

// runsLocked reports whether an element in r is running.
func (t *Turn) runsLocked(r array.Range) bool {
	return t.running && r.First <= t.element.Position && t.element.Position <= r.Last
}

// markLocked makes the next report mark one element as started. A crash therefore affects no other
// element: only that element is lost, or blamed for the crash.
func (t *Turn) markLocked() {
	if t.needsMarks() && t.cursor.More() && !t.running {
		t.cursor.Mark(1)
	}
}

// reportLocked builds the unit's next report.
func (t *Turn) reportLocked(now time.Time) *report {
	t.markLocked()
	spans, owed, over := t.cursor.Report()
	r := &report{Range: t.newRange(t.version), turn: t, owed: owed}
	r.Spans, r.CannotStart = spans, t.cannotStart
	r.ended, r.Attempts = make([]output.Element, len(t.ended)), make([]attempts.ElementAttempt, len(t.ended))
	for i, e := range t.ended {
		r.ended[i], r.Attempts[i] = e.Element, e.attempt()
	}
	if !over || !t.closed { // delete the assignment only after Turn.Close, which follows promptly
		record := array.Assignment{Assignment: t.Record.Assignment, Owed: owed}
		record.Spec = "" // the master already has the spec
		if t.Record.Marked() {
			record.Started, record.Alone = now.UnixMilli(), t.Record.Suspect()
		}
		r.Data = jsonfields.KeepUnknown[array.Assignment]([]byte(t.Data), record.Encode())
	}
	t.ended, t.cannotStart = nil, false
	t.changed, t.writing = false, true
	return r
}

// neverRead stands in for the znode version of an assignment that was not read.
const neverRead = coordinator.AnyVersion

// IsSettled reports whether every unit is running its last element, and has reported everything else.
func (s *Turns) IsSettled() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !slices.ContainsFunc(s.turns, func(t *Turn) bool { return !t.running || t.changed || t.writing || t.cursor.More() })
}

// Adopt tracks a settled unit of the worker's previous program. It replaces [Turns.Add] and [Turn.Next].
func (s *Turns) Adopt(ctx context.Context, a Assigned, position, charged int) (*Turn, Element) {
	rest := a.Unit
	rest.First, rest.Last = position, position
	t := &Turn{Assigned: a, runner: s, cursor: array.NewTurn(rest, array.Owed{}, a.needsMarks()), running: true}
	t.cursor.Written(array.Owed{Begun: position + 1})
	t.cursor.Begin()

	s.mu.Lock()
	defer s.mu.Unlock()
	t.beginLocked(ctx, position, charged)
	s.turns = append(s.turns, t)
	return t, t.element
}

// failuresValidFor is how long a worker trusts its own count of an array's failures. The master
// normally cancels the array much sooner. The count must expire, because it includes failures that
// were never recorded if their unit was revoked.
const failuresValidFor = 10 * time.Second

// failureCounts holds a lower bound on the failed elements of each array that has a failure limit.
// It lets the worker stop starting elements without waiting for the master.
type failureCounts map[arrayKey]failureCount

type arrayKey struct {
	tree string
	task task.Seq
}

type failureCount struct {
	n    int
	last time.Time // when the latest element failed
}

func (c failureCount) isExpired(now time.Time) bool { return now.Sub(c.last) >= failuresValidFor }

// of returns how many elements of a unit's array are known to have failed.
func (f failureCounts) of(a *Assigned, now time.Time) int {
	if c := f[arrayKey{a.Tree, a.Unit.Task}]; !c.isExpired(now) {
		return max(c.n, a.Record.Failed)
	}
	return a.Record.Failed
}

// add counts one failed element of a unit.
func (f failureCounts) add(a *Assigned, now time.Time) {
	maps.DeleteFunc(f, func(_ arrayKey, c failureCount) bool { return c.isExpired(now) })
	f[arrayKey{a.Tree, a.Unit.Task}] = failureCount{f.of(a, now) + 1, now}
}

// atLimit reports whether a unit's array has reached its failure limit.
func (f failureCounts) atLimit(a *Assigned, now time.Time) bool {
	return a.MaxFails > 0 && f.of(a, now) >= a.MaxFails
}
