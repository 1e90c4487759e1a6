// Package retries defines what it means that a task has succeeded, counting its retries, and plans what a repair
// runs again. It is pure; package lookup reads its input from ZooKeeper.
//
// "mw retry" never changes a task. It submits a new task, which for a job array may include only
// some elements. A task and all of its direct and indirect retries form a family, and each member
// is a [Run]. A task that is not an array counts as an array with one element.
//
//	run 42   done  failed  cancelled  cancelled
//	run 43         done                            mw retry 42.failed
//	run 44                 done       failed       mw retry 42.cancelled
//	outcome  done  done    done       failed
//
// These rules apply everywhere:
//
//   - An element has succeeded if it is done in the run itself or in any later run of the family.
//     Otherwise it is unfinished while any of those runs may still execute it, and then it has its
//     state in the newest run that included it.
//   - A run has succeeded if all of its elements have. Success is final.
//   - An unsuccessful run is replaced if later runs include all of its unsuccessful elements. If every
//     run that is not replaced has succeeded, the whole family has succeeded.
//   - If the first run has expired, the oldest run that is not [Link].Partial stands for it. Without
//     such a run, the family's outcome is unknown.
package retries

import (
	"cmp"
	"slices"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Run is a task or one of its retries.
type Run struct {
	Link
	Status  task.Status // empty while the run is unfinished
	IsArray bool
	Fresh   bool // [task.Spec].RetryFresh

	// Elements holds the sorted elements of an array. It is nil if they are unknown, because the
	// array is in the history or its client is still storing it. Counts may be known even then.
	Elements []Span
	Counts   array.Counts

	// Unstored is true if the array's client has not stored which elements to run. Once such a run has ended, it does
	// not count as a retry.
	Unstored bool
}

// A Span is a range of elements that have the same state in one run.
type Span struct {
	array.Range
	Run    task.ID     `json:"run"`              // the run that determines the state
	Status task.Status `json:"status,omitempty"` // empty while the elements are unfinished
}

// Spans converts an array's element states. If the array has a final status, the elements that never
// finished get that status.
func Spans(id task.ID, status task.Status, p *array.Progress, count int) (spans []Span) {
	first := 0
	for letter, n := range p.Letters(array.Range{Last: count - 1}).All() {
		if letter != array.NotChosen {
			spans = appendSpan(spans, Span{array.Range{First: first, Last: first + n - 1}, id, cmp.Or(letter.Status(), status)})
		}
		first += n
	}
	return spans
}

// An Outcome is the state of a run, counting its retries.
type Outcome struct {
	Task    task.ID     `json:"task"`               // the run that was queried
	Root    task.ID     `json:"root"`               // the first run of the family
	IsArray bool        `json:"is_array,omitempty"` // the run is a job array
	Status  task.Status `json:"status,omitempty"`   // empty while the Decider is unfinished

	// Decider is the run that explains the status: an unfinished run, or else the newest run with an
	// element in that state.
	Decider task.ID `json:"decider"`

	// ReplacedBy is set if the run is replaced. It is the newest direct retry, or else the newest
	// later run.
	ReplacedBy task.ID `json:"replaced_by,omitempty"`
	Superseded bool    `json:"superseded,omitempty"` // the run in ReplacedBy also repeats the successful elements

	// Current is set if a later run has started over with new items or inputs. That run determines the status,
	// but its elements are not merged into Elements.
	Current task.ID `json:"current,omitempty"`

	// Elements holds each element's state and the run that determines it. It is nil if the elements
	// of an array are unknown.
	Elements []Span `json:"elements,omitempty"`
}

// Succeeded reports whether every element has succeeded.
func (o Outcome) Succeeded() bool { return o.Status == task.StatusDone }

// Failed reports whether the run cannot succeed without another retry.
func (o Outcome) Failed() bool { return o.Status != "" && !o.Succeeded() }

// Retries returns the other runs that determine the outcome, oldest first.
func (o Outcome) Retries() []task.ID {
	ids := []task.ID{o.Decider}
	for _, s := range o.Elements {
		if !slices.Contains(ids, s.Run) {
			ids = append(ids, s.Run)
		}
	}
	slices.SortFunc(ids, task.CompareIDs)
	return slices.DeleteFunc(ids, func(id task.ID) bool { return id == o.Task })
}

// Unsuccessful returns the elements that need another retry in order to succeed.
func (o Outcome) Unsuccessful() []array.Range {
	return Ranges(o.Elements, func(s Span) bool { return s.Status != "" && s.Status != task.StatusDone })
}

// Counts returns the number of elements in each state. The elements must be known.
func (o Outcome) Counts() array.Counts {
	return Progress(o.Elements, o.Elements[len(o.Elements)-1].Last+1).Counts()
}

// Progress is the inverse of [Spans].
func Progress(spans []Span, count int) *array.Progress {
	p, next := array.NewProgress(count), 0
	for _, s := range spans {
		p.End(array.Range{First: next, Last: s.First - 1}, array.NotChosen)
		if letter, ok := array.LetterOf(s.Status); ok {
			p.End(s.Range, letter)
		}
		next = s.Last + 1
	}
	p.End(array.Range{First: next, Last: count - 1}, array.NotChosen)
	return p
}

// Resolve returns the outcome of run r. The "later" parameter holds the later runs of r's family,
// oldest first. If data is missing, Resolve errs toward failure.
func Resolve(r Run, later []Run) Outcome {
	i := slices.IndexFunc(later, func(l Run) bool { return l.Fresh })
	if i < 0 || !r.IsArray {
		return merge(r, later)
	}
	o := merge(r, later[:i])
	if !o.Failed() {
		return o
	}
	next := Resolve(later[i], later[i+1:])
	o.Status, o.Decider, o.Current = next.Status, next.Decider, cmp.Or(next.Current, next.Task)
	o.ReplacedBy, o.Superseded = next.Task, true
	return o
}

// merge implements Resolve for runs that have the same items.
func merge(r Run, later []Run) Outcome {
	// The history may have dropped the spec that identifies r as an array.
	r.IsArray = r.IsArray || slices.ContainsFunc(later, func(l Run) bool { return l.IsArray })
	o := Outcome{Task: r.ID, Root: r.FamilyRoot(), IsArray: r.IsArray, Status: r.Status, Decider: r.ID, Elements: r.spans(r.IsArray)}
	switch {
	case r.Status == task.StatusDone || len(later) == 0:
		return o
	case o.Elements == nil:
		return resolveUnknown(o, r, later)
	}
	own, unfinished := o.Elements, map[task.ID]bool{r.ID: r.Status == ""}
	for _, l := range later {
		unfinished[l.ID] = l.Status == ""
		spans := l.spans(r.IsArray)
		if spans == nil && l.replaces(r) && (!l.Unstored || l.Status == "") {
			spans = reassign(own, l)
		}
		o.Elements = overlay(o.Elements, spans, unfinished)
	}
	if r.Status == "" || slices.Equal(o.Elements, own) {
		return o
	}
	o.Status, o.Decider = decide(o.Elements, unfinished)
	if !slices.ContainsFunc(o.Elements, func(s Span) bool { return s.Run == r.ID && s.Status != task.StatusDone }) {
		o.ReplacedBy = Successor(r.ID, links(later))
		o.Superseded = !r.IsArray || slices.ContainsFunc(later, func(l Run) bool { return l.ID == o.ReplacedBy && l.repeats(r) })
	}
	return o
}

// resolveUnknown implements Resolve for an array whose elements are unknown. Only a retry that is
// known to include all unsuccessful elements counts.
func resolveUnknown(o Outcome, r Run, later []Run) Outcome {
	for i, l := range later {
		if r.Status == "" || !l.replaces(r) {
			continue
		}
		o.ReplacedBy, o.Superseded = l.ID, l.repeats(r)
		if next := Resolve(l, later[i+1:]); !o.Succeeded() && (o.Status != "" || next.Succeeded()) {
			o.Status, o.Decider = next.Status, next.Decider
		}
	}
	return o
}

// Includes reports whether the run is known to have all of the given elements.
func (r Run) Includes(ranges []array.Range) bool {
	return r.Elements != nil && slices.Equal(Intersect(r.Ranges(), ranges), ranges)
}

// Ranges returns the run's elements, or nil if they are unknown.
func (r Run) Ranges() []array.Range { return Ranges(r.Elements, func(Span) bool { return true }) }

// spans returns the run's elements, or nil if they are unknown.
func (r Run) spans(isArray bool) []Span {
	if isArray {
		return r.Elements
	}
	return []Span{{Run: r.ID, Status: r.Status}}
}

// replaces reports whether r is known to include all unsuccessful elements of an array, without
// comparing the elements. Clients that do not set the root also mark partial retries as direct
// retries, so the sizes must confirm the claim.
func (r Run) replaces(old Run) bool {
	if r.completes(old) {
		return true
	}
	if r.Of != old.ID {
		return false
	}
	n, all := r.Counts.All(), old.Counts.All()
	return r.Root != "" || n > 0 && (n == all || n == all-old.Counts.Done)
}

// completes reports whether r includes every element that the family still lacked, and whether old
// was an attempt at such elements only.
func (r Run) completes(old Run) bool {
	return r.Root == old.FamilyRoot() && !r.Partial && (old.Remaining || !old.IsRetry())
}

// repeats reports whether r is a retry of all elements of an array.
func (r Run) repeats(old Run) bool {
	return r.Of == old.ID && r.Counts.All() >= max(1, old.Counts.All())
}

// reassign returns the unsuccessful spans with the ID and status of another run.
func reassign(spans []Span, to Run) (out []Span) {
	for _, s := range spans {
		if s.Status != task.StatusDone {
			out = appendSpan(out, Span{s.Range, to.ID, to.Status})
		}
	}
	return out
}

// overlay returns the elements of the older spans. Each element takes its state from the newer spans,
// unless its older state has a higher rank.
func overlay(older, newer []Span, unfinished map[task.ID]bool) (out []Span) {
	rank := func(s Span) int {
		switch {
		case s.Status == task.StatusDone && !unfinished[s.Run]:
			return 3
		case s.Status == task.StatusDone:
			return 2
		case s.Status == "":
			return 1
		}
		return 0
	}
	for _, old := range older {
		for old.First <= old.Last {
			for len(newer) > 0 && newer[0].Last < old.First {
				newer = newer[1:]
			}
			part := old
			switch {
			case len(newer) == 0:
			case newer[0].First > old.First:
				part.Last = min(old.Last, newer[0].First-1)
			default:
				if part.Last = min(old.Last, newer[0].Last); rank(newer[0]) >= rank(old) {
					part.Run, part.Status = newer[0].Run, newer[0].Status
				}
			}
			out = appendSpan(out, part)
			old.First = part.Last + 1
		}
	}
	return out
}

// decide returns the overall status of the elements and the run that explains it. A failure takes
// precedence over other unsuccessful states, as in [array.Counts.Status].
func decide(spans []Span, unfinished map[task.ID]bool) (task.Status, task.ID) {
	severity := func(s Span) int {
		switch {
		case unfinished[s.Run]:
			return 3
		case s.Status.IsFailure():
			return 2
		case s.Status != task.StatusDone:
			return 1
		}
		return 0
	}
	worst := slices.MaxFunc(spans, func(a, b Span) int { return cmp.Or(severity(a)-severity(b), task.CompareIDs(a.Run, b.Run)) })
	if unfinished[worst.Run] {
		return "", worst.Run
	}
	return worst.Status, worst.Run
}

// appendSpan appends s, merging it with the last span if possible.
func appendSpan(spans []Span, s Span) []Span {
	if n := len(spans) - 1; n >= 0 && spans[n].Last+1 == s.First && spans[n].Run == s.Run && spans[n].Status == s.Status {
		spans[n].Last = s.Last
		return spans
	}
	return append(spans, s)
}
