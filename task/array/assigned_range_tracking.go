package array

import (
	"time"

	"github.com/mwqueue/mw/task"
)

// Timing of a worker's reports. With these values, a crash loses at most 100 ms of work per slot,
// provided that each element takes at most 10 ms.
const (
	// ReportAfter is how long a worker batches finished elements before it reports them.
	ReportAfter = 40 * time.Millisecond

	// Unreported limits how long an element's outcome may wait to be written. After that time, the
	// worker stops starting elements. This applies backpressure when ZooKeeper is slow.
	Unreported = 80 * time.Millisecond

	// KeepFor is how long a worker keeps a [Unit] before it hands the unstarted elements back to
	// the master. This stops one slow element from delaying the elements behind it.
	KeepFor = 2 * time.Second
)

// Owed tracks which elements of a [Unit] the worker still has to run. It is stored in the
// assignment znode along with the fields of [task.Assignment]. The worker writes the Next, End and
// Begun fields, in which 0 means unset.
//
//mw:record Array unit: The assignment of a range of array elements has these fields in addition to those of an assignment.
type Owed struct {
	// Letters holds the elements' states at the time of assignment, and is empty if all were waiting. The worker
	// skips finished elements. It may omit Letters when it updates the record.
	Letters Letters `json:"letters,omitempty"`

	// Failed is the number of the array's elements that had failed at the time of assignment. It is
	// set only if the array has a failure limit. The worker may omit it when it updates the record.
	Failed int `json:"failed,omitempty"`

	// Uncharged counts the elements' earlier attempts that used up no retry. Each entry holds a first
	// position, a last position and a count, in order. The worker may omit it when it updates the record.
	// $MW_ATTEMPT includes these attempts.
	Uncharged [][3]int `json:"uncharged,omitempty"`

	Next int `json:"next,omitempty"` // elements before this position have been reported
	End  int `json:"end,omitempty"`  // elements from this position on have been returned to the master

	// Reported lists the first and last position of each reported range between Next and End, in
	// order. Only remote workers report elements out of order.
	Reported [][2]int `json:"reported,omitempty"`

	// Begun is an upper bound on the started elements: no element at or after this position has
	// started. The worker writes it before starting elements in two cases: if the elements run at
	// most once, or if [task.Assignment].Lost shows that they may have crashed workers.
	Begun int `json:"begun,omitempty"`
}

// Left returns the range of u's elements that the worker has neither reported nor handed back to
// the master.
func (o Owed) Left(u Unit) Range {
	left := Range{max(u.First, o.Next), u.Last}
	if o.End > 0 {
		left.Last = min(u.Last, o.End-1)
	}
	return left
}

// Unreported returns the parts of [Owed.Left] that are not in Reported.
func (o Owed) Unreported(u Unit) (all []Range) {
	left := o.Left(u)
	for _, r := range o.Reported {
		if before := (Range{left.First, min(r[0]-1, left.Last)}); before.Len() > 0 {
			all = append(all, before)
		}
		left.First = max(left.First, r[0], min(r[1], left.Last)+1)
	}
	if left.Len() > 0 {
		all = append(all, left)
	}
	return all
}

// Died returns the new states of the elements that a dead worker had not reported. Normally, they
// become [Waiting] again. If atMostOnce is true, the elements that may have started become [Lost].
func (o Owed) Died(u Unit, atMostOnce bool) Span {
	left, begun := o.Left(u), 0
	if atMostOnce {
		begun = max(0, min(o.Begun-left.First, left.Len()))
	}
	return Span{First: left.First, Letters: Letters(nil).Add(Lost, begun).Add(Waiting, left.Len()-begun)}
}

// Turn tracks a worker's progress through the elements of one [Unit]. It is not safe for concurrent
// use.
//
//	for {
//		position, charged, ok := turn.Begin()
//		…                                    // run it
//		turn.End(array.After(attempt, status), attempt.Again)
//	}
//
// While this loop runs, the worker calls [Turn.Report] and writes the result. It does so no later
// than [ReportAfter] after the first call of [Turn.End] that has not been reported.
type Turn struct {
	unit Unit
	owed Owed // the state in the last report

	// These fields are a cursor into the run-length encoded states that the elements had when they
	// were assigned. The next runLeft elements have the state runLetter, and laterRuns covers the
	// remaining elements.
	runLetter Letter
	runLeft   int
	laterRuns Letters

	next      int  // position of the next element to start
	end       int  // elements from this position on will not start
	running   bool // the element at next-1 is running
	cancelled []Range

	marks bool // an element may start only after a written Owed.Begun covers it
	mark  int  // the Owed.Begun value for the next report
	begun int  // the last Owed.Begun value that was written

	ended Letters       // states of the elements processed since the last report
	again task.Duration // the longest retry delay among those elements
}

// NewTurn returns a Turn for unit u, given the [Owed] record from the unit's assignment. If the
// "marks" parameter is true, an element may start only after [Owed].Begun has been written to cover
// it; see [Turn.Mark].
func NewTurn(u Unit, o Owed, marks bool) *Turn {
	return &Turn{unit: u, owed: o, laterRuns: o.Letters, next: u.First, end: u.Last + 1, marks: marks, mark: u.First, begun: u.First}
}

// step advances to the next element.
func (t *Turn) step() { t.next, t.runLeft = t.next+1, t.runLeft-1 }

// assignedState returns the state that the next element had when the unit was assigned.
func (t *Turn) assignedState() Letter {
	if t.runLeft == 0 {
		var ok bool
		if t.runLetter, t.runLeft, t.laterRuns, ok = t.laterRuns.next(); !ok {
			t.runLetter, t.runLeft = Waiting, t.end-t.next
		}
	}
	return t.runLetter
}

// Begin returns the position of the next element to run, and that element's number of failed
// attempts. ok is false if no elements remain, or if the worker must first call [Turn.Mark] and
// write a report. The previous element must have ended.
func (t *Turn) Begin() (position, charged int, ok bool) {
	for t.next < t.end {
		l := t.assignedState()
		switch {
		case l.Ended():
			// Report an already finished element as Waiting, which ranks lowest and so leaves its
			// recorded state unchanged.
			t.ended = t.ended.Add(Waiting, 1)
		case t.isCancelled(t.next):
			t.ended = t.ended.Add(Cancelled, 1)
		case t.marks && t.next >= t.begun:
			return 0, 0, false
		default:
			t.step()
			t.running = true
			return t.next - 1, l.Charged(), true
		}
		t.step()
	}
	return 0, 0, false
}

// More reports whether elements remain to be started. If More is true but [Turn.Begin] returns no
// element, the worker must first call [Turn.Mark] and write a report.
func (t *Turn) More() bool { return t.next < t.end }

// End records the state of the running element. If the element is to be retried, the "again"
// parameter is its minimum retry delay.
func (t *Turn) End(l Letter, again task.Duration) {
	t.running = false
	t.ended = t.ended.Add(l, 1)
	t.again = max(t.again, again)
}

// Cancel prevents the elements in r from starting. It does not affect the running element, which
// the caller must stop.
func (t *Turn) Cancel(r Range) { t.cancelled = append(t.cancelled, r) }

func (t *Turn) isCancelled(position int) bool {
	for _, r := range t.cancelled {
		if r.First <= position && position <= r.Last {
			return true
		}
	}
	return false
}

// GiveBack stops further elements from starting. The next report returns them to the master.
func (t *Turn) GiveBack() { t.end = t.next }

// Mark makes the next report declare n more elements as possibly started. They may start once that
// report is written.
func (t *Turn) Mark(n int) { t.mark = min(t.next+n, t.end) }

// Report returns the data that the worker must write in one transaction: the spans for a new
// [Part], if there are any, and the assignment's new [Owed] record. If the "over" result is true,
// the worker deletes the assignment instead of updating it. The caller retries the transaction
// until it succeeds or is rejected, and then calls [Turn.Written].
func (t *Turn) Report() (spans []Span, o Owed, over bool) {
	before := t.owed.Left(t.unit)
	if len(t.ended) > 0 {
		spans = append(spans, Span{First: before.First, Letters: t.ended, Again: t.again})
	}
	if t.end <= before.Last {
		spans = append(spans, Span{First: t.end, Letters: Letters(nil).Add(Waiting, before.Last-t.end+1)})
	}
	t.owed = Owed{Next: t.next, End: t.end}
	if t.running {
		t.owed.Next--
	}
	if t.marks {
		t.owed.Begun = max(t.mark, t.next)
	}
	t.ended, t.again = nil, 0
	return spans, t.owed, t.owed.Next >= t.end
}

// Written records that the result of [Turn.Report] has been committed to ZooKeeper.
func (t *Turn) Written(o Owed) { t.begun = o.Begun }
