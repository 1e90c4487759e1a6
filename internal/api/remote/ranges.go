package remote

import (
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// An elementRange is an assigned range of an array's elements. Each element is a separate job, and the
// worker reports the jobs in any order. This file has no I/O.
type elementRange struct {
	array.Unit
	owed     array.Owed
	version  int32         // of the assignment
	elements []elementInfo // by position, from Unit.First
}

type elementInfo struct {
	letter    array.Letter // the state at the time of assignment
	open      bool         // the element has not been reported
	cancelled bool
	held      bool // the worker has received the element
}

func newElementRange(u array.Unit, owed array.Owed, version int32) *elementRange {
	r := &elementRange{Unit: u, version: version, elements: make([]elementInfo, u.Len())}
	letters := append(array.Letters(nil), owed.Letters...).Add(array.Waiting, len(r.elements))
	i := 0
	for l, n := range letters.All() {
		for ; n > 0 && i < len(r.elements); n, i = n-1, i+1 {
			r.elements[i].letter = l
		}
	}
	r.update(owed, version)
	return r
}

// update applies a version of the assignment's record.
func (r *elementRange) update(owed array.Owed, version int32) {
	r.owed, r.version = owed, version
	for i := range r.elements {
		r.elements[i].open = false
	}
	for _, part := range owed.Unreported(r.Unit) {
		for position := part.First; position <= part.Last && r.at(position) != nil; position++ {
			r.at(position).open = true
		}
	}
}

// at returns nil for a position outside the range.
func (r *elementRange) at(position int) *elementInfo {
	if i := position - r.First; i >= 0 && i < len(r.elements) {
		return &r.elements[i]
	}
	return nil
}

func (r *elementRange) isOpen(position int) bool { return r.at(position) != nil && r.at(position).open }

// openPositions yields the positions of the unreported elements, in order.
func (r *elementRange) openPositions(yield func(int) bool) {
	for i := range r.elements {
		if r.elements[i].open && !yield(r.First+i) {
			return
		}
	}
}

// without returns the record after a report of the given positions, and whether any element remains.
func (r *elementRange) without(positions []int) (_ array.Owed, remains bool) {
	reported := make([]bool, len(r.elements))
	for _, position := range positions {
		reported[position-r.First] = true
	}
	owed := array.Owed{Letters: r.owed.Letters, Failed: r.owed.Failed, Uncharged: r.owed.Uncharged, Begun: r.owed.Begun}
	for position := range r.openPositions {
		switch {
		case reported[position-r.First]:
			continue
		case !remains:
			owed.Next, remains = position, true
		case position > owed.End:
			owed.Reported = append(owed.Reported, [2]int{owed.End, position - 1})
		}
		owed.End = position + 1
	}
	return owed, remains
}

// addToSpans appends an element's state. The position must follow those of the earlier calls.
func addToSpans(spans []array.Span, position int, letter array.Letter, again task.Duration, previous int) []array.Span {
	if n := len(spans) - 1; n >= 0 && position == previous+1 && spans[n].Again == again {
		spans[n].Letters = spans[n].Letters.Add(letter, 1)
		return spans
	}
	return append(spans, array.Span{First: position, Letters: array.Letters{byte(letter)}, Again: again})
}

// runsSequentially reports whether a range's elements must be delivered one at a time. The master counts
// a range as one running element, and can blame only one element of a range for a worker's death.
func (w *Worker) runsSequentially(j *job) bool {
	a := j.spec.Array
	return w.startsOnDelivery(j) || len(j.spec.Needs) > 0 || a != nil && (a.Together > 0 || a.PerWorker > 0 || a.MaxFails > 0)
}
