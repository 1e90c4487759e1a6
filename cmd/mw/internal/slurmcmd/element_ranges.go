package slurmcmd

import (
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// The functions in this file take and return ranges of positions that are sorted and disjoint.

// positionsOf converts selections by number.
func positionsOf(shape task.Array, selections []array.Selection) (ranges []array.Range) {
	for _, s := range selections {
		ranges = append(ranges, s.Of(shape, nil)...)
	}
	return ops.MergeRanges(ranges)
}

// subtract returns the positions that are in a but not in b.
func subtract(a, b []array.Range) (rest []array.Range) {
	for _, r := range a {
		for len(b) > 0 && b[0].Last < r.First {
			b = b[1:]
		}
		for _, hole := range b {
			if hole.First > r.Last {
				break
			}
			if hole.First > r.First {
				rest = append(rest, array.Range{First: r.First, Last: hole.First - 1})
			}
			r.First = hole.Last + 1
		}
		if r.First <= r.Last {
			rest = append(rest, r)
		}
	}
	return rest
}

func intersect(a, b []array.Range) []array.Range { return subtract(a, subtract(a, b)) }
