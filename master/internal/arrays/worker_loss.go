package arrays

import (
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// suspectTime is the longest time for which a worker may run elements without reporting them. If an
// element kills a worker, it is therefore among the first unreported elements that could run within
// this time.
const suspectTime = 100 * time.Millisecond

// A death is the recovery state of a dead worker's range.
type death struct {
	left      array.Range   // from the first to the last element that the worker did not report
	owed      []array.Range // the parts of left that the worker did not report
	begun     int           // no element at or after this position has started
	suspected int           // how many of the first unreported elements may have killed the worker
	since     int           // the argument for [Array.IsSaved]; no element is requeued until the loss is saved

	interrupted []records.Interruption // see [Array.RecordDeath]
}

// A Loss describes a range whose worker has died.
type Loss struct {
	Unit       array.Range
	Assignment task.Assignment
	Owed       array.Owed

	Blameless bool // the death does not count against the elements
	MaxLost   int  // how many workers may die with an element before it is declared dead

	From, Until time.Time // when the worker held the range; From is zero if unknown
	Updated     time.Time // when the assignment was last written, as every report does
	Slots       int       // of the worker; 0 if unknown
}

// Died records that a worker died while it held a range. Once [Array.IsSettled] is true, the caller
// may delete the assignment and then call [Array.Returned].
func (a *Array) Died(l Loss) {
	if a.dead[l.Unit] != nil {
		return
	}
	a.isFresh = false
	unit := array.Unit{Range: l.Unit}
	d := &death{left: l.Owed.Left(unit), owed: l.Owed.Unreported(unit), since: a.Saves()}
	if a.dead[l.Unit] = d; !slices.Equal(d.owed, []array.Range{l.Unit}) {
		l.From = l.Updated // The reports cover the earlier time.
	}
	if d.left.Len() > 0 {
		a.chargeLoss(l)
		d.interrupted = a.interruptedBy(l, d)
	}
	if d.begun = d.left.Last + 1; a.spec.AtMostOnce || l.Owed.Begun > 0 {
		d.begun = l.Owed.Begun
	}
	hasBegun := l.Owed.Begun > d.left.First
	switch {
	case a.spec.AtMostOnce:
		if span := l.Owed.Died(unit, true); hasBegun && d.left.Len() > 0 {
			a.merge(span.First, span.Letters)
		}
	case l.Blameless || d.left.Len() <= 0:
	case l.Assignment.Lost == 0:
		d.suspected = min(a.pace.Within(suspectTime)+1, d.left.Len())
	case !hasBegun: // This worker started no element, so the whole range remains under suspicion.
		d.suspected = d.left.Len()
	default:
		culprit := min(l.Owed.Begun-1, d.left.Last)
		a.deaths[culprit] = max(a.deaths[culprit], 1) + 1
		if a.deaths[culprit] >= l.MaxLost {
			a.merge(culprit, array.Letters{byte(array.Dead)})
		} else {
			a.unsaved[culprit/array.BlockLen] = true
		}
	}
}

// IsSettled reports whether the effects of [Array.Died] on the range have been saved.
func (a *Array) IsSettled(unit array.Range) bool {
	return a.dead[unit] == nil || a.IsSaved(unit, a.dead[unit].since)
}

// Returned requeues the unreported elements of a dead worker's range, after its assignment has been
// deleted.
func (a *Array) Returned(unit array.Range) {
	d := a.dead[unit]
	if d == nil {
		return
	}
	delete(a.dead, unit)
	a.unreported.reported(d.left)
	a.countLostAttempts(d)
	for _, r := range d.owed {
		if n := min(d.suspected, r.Len()); n > 0 {
			a.suspect(array.Range{First: r.First, Last: r.First + n - 1})
			r.First, d.suspected = r.First+n, d.suspected-n
		}
		a.release(r)
	}
}

// Forget discards the recovery state from [Array.Died]. Call it if the worker turns out to have
// reported more elements.
func (a *Array) Forget(unit array.Range) { delete(a.dead, unit) }

// ForgetDeaths discards the recovery state of all ranges. Call it when no range is assigned. A worker
// that was declared dead may report a range itself, and then [Array.Returned] is never called.
func (a *Array) ForgetDeaths() { clear(a.dead) }

// Refused requeues a range that [Array.Next] returned but that could not be assigned.
func (a *Array) Refused(unit array.Range, lost int) {
	a.unreported.reported(unit)
	if lost == 1 {
		a.suspect(unit)
		return
	}
	a.release(unit)
}

// suspect requeues a range that may contain a poison element, unless all its elements have finished.
func (a *Array) suspect(r array.Range) {
	if !a.isFinished(r) {
		a.suspected = append(a.suspected, r)
	}
}

// release requeues the elements of a range. Elements that have been blamed for a worker's death are
// queued to run in isolation.
func (a *Array) release(r array.Range) {
	if r.Len() <= 0 {
		return
	}
	a.progress.Release(r)
	for position := range a.deaths {
		if contains(r, position) && !a.progress.At(position).Ended() {
			a.progress.Hold(array.Range{First: position, Last: position})
			if !slices.Contains(a.alone, position) {
				a.alone = append(a.alone, position)
				slices.Sort(a.alone)
			}
		}
	}
}
