package arrays

import (
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// An array with a [task.EachElement] dependency starts with its elements blocked. Nothing about this
// is stored: after each load, the caller reads the dependency again and calls [Array.Unblock].

// block holds back the elements that have never been assigned. The busy ranges are assigned or appear
// in reports.
func (a *Array) block(busy []array.Range) {
	count := a.spec.Array.Count
	a.blocked = array.NewProgress(count)
	for r := range a.progress.Ranges(0, func(l array.Letter) bool { return l != array.Waiting }) {
		a.blocked.End(r, array.Done)
	}
	for _, r := range busy {
		a.blocked.End(r, array.Done)
	}
	for position := range a.deaths {
		a.blocked.End(array.Range{First: position, Last: position}, array.Done)
	}
	for _, r := range a.blockedIn(array.Range{Last: count - 1}) {
		a.progress.Hold(r)
	}
}

// blockedIn returns the blocked elements within r.
func (a *Array) blockedIn(r array.Range) (found []array.Range) {
	if a.blocked == nil {
		return nil
	}
	for b := range a.blocked.Ranges(r.First, func(l array.Letter) bool { return l == array.Waiting }) {
		if b.First > r.Last {
			break
		}
		found = append(found, array.Range{First: b.First, Last: min(b.Last, r.Last)})
	}
	return found
}

// IsBlocked reports whether any element is waiting for its counterpart in another array.
func (a *Array) IsBlocked() bool { return a.blocked != nil && a.blocked.Free() > 0 }

// Unblock queues the blocked elements in r if their dependency is met, and skips them otherwise.
func (a *Array) Unblock(r array.Range, isMet bool) {
	for _, b := range a.blockedIn(r) {
		if a.isFresh = false; isMet {
			a.blocked.End(b, array.Done)
			a.release(b)
		} else {
			a.End(b, array.Skipped)
		}
	}
}

func isElementWise(spec task.Spec) bool { return spec.Source(task.EachElement) != "" }
