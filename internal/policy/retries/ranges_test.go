package retries

import (
	"slices"
	"testing"

	"github.com/mwqueue/mw/task/array"
)

// The test compares the operations on all pairs of subsets of six positions with those on bit masks.
func TestSubtractAndIntersect(t *testing.T) {
	const positions = 6
	rangesOf := func(mask int) (ranges []array.Range) {
		for p := range positions {
			if mask>>p&1 == 1 {
				ranges = AppendRange(ranges, array.Range{First: p, Last: p})
			}
		}
		return ranges
	}
	for a := range 1 << positions {
		for b := range 1 << positions {
			if !slices.Equal(Subtract(rangesOf(a), rangesOf(b)), rangesOf(a&^b)) || !slices.Equal(Intersect(rangesOf(a), rangesOf(b)), rangesOf(a&b)) {
				t.Fatalf("wrong result for %06b and %06b", a, b)
			}
		}
	}
}
