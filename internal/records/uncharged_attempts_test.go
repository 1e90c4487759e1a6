package records

import (
	"math/rand/v2"
	"testing"
)

func TestCountsMatchOneNumberPerElement(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var c UnchargedAttempts
	var want [40]int
	for step := range 300 {
		first := random.IntN(len(want))
		last := first + random.IntN(len(want)-first)
		if step%3 == 0 {
			c = c.Increment(first, last)
			for i := first; i <= last; i++ {
				want[i]++
			}
		} else {
			report := UnchargedFromMap(c.Within(first, last).Report(nil, last))
			c = c.Merge(report).Merge(report)
			want[last]++
		}
		for i, n := range want {
			if c.At(i) != n {
				t.Fatalf("step %d: element %d has %d, want %d", step, i, c.At(i), n)
			}
		}
	}
}

func TestCompactIsBoundedAndLowersNoNumber(t *testing.T) {
	numbers := make(map[int]int)
	for i := range 3 * MaxUnchargedRuns {
		numbers[2*i] = 1 + i%7
	}
	c := UnchargedFromMap(numbers).Compact(func(_, last int) bool { return last < 10 })
	if len(c) > MaxUnchargedRuns || c.At(0) != 0 {
		t.Errorf("%d runs, and a finished element has %d", len(c), c.At(0))
	}
	for position, n := range numbers {
		if position >= 10 && c.At(position) < n {
			t.Fatalf("element %d has %d, want at least %d", position, c.At(position), n)
		}
	}
}
