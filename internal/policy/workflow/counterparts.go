package workflow

import (
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Decision holds the state of a range of elements. An empty status means that they are unfinished.
type Decision struct {
	array.Range
	Status task.Status
}

// Counterparts decides a [task.EachElement] dependency. The spans are the sorted states of the source
// array, whose overall status is "whole". The result has, in order, the ranges of the dependent array
// whose dependency has finished. An element without a counterpart gets the overall status.
func Counterparts(dependent, source task.Array, spans []Decision, whole task.Status) (decided []Decision) {
	next := 0
	add := func(last int, status task.Status) {
		n := len(decided) - 1
		switch {
		case last < next:
			return
		case status == "":
		case n >= 0 && decided[n].Last == next-1 && decided[n].Status == status:
			decided[n].Last = last
		default:
			decided = append(decided, Decision{array.Range{First: next, Last: last}, status})
		}
		next = last + 1
	}
	for _, s := range spans {
		from, to, ok := dependent.Positions(source.Number(s.First), source.Number(s.Last))
		if !ok {
			continue
		}
		if add(from-1, whole); source.Step <= 1 {
			add(to, s.Status)
		}
		for next <= to { // the source has gaps between its numbers
			if _, exists := source.Position(dependent.Number(next)); exists {
				add(next, s.Status)
			} else {
				add(next, whole)
			}
		}
	}
	add(dependent.Count-1, whole)
	return decided
}
