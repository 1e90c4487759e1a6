package records

import (
	"maps"
	"slices"
	"sort"
)

// This file counts the attempts of array elements that use up no retry: attempts that exited
// with code 75, were interrupted, or were lost with their worker. An element's state letter counts its
// other attempts.

// UnchargedAttempts lists runs of elements with the same number of uncharged attempts. A run holds the first
// position, the last position and the number. Runs are sorted and disjoint. No method changes its receiver.
type UnchargedAttempts [][3]int

// MaxUnchargedRuns is the number of runs that [UnchargedAttempts.Compact] keeps. They take about 45 KB as JSON.
const MaxUnchargedRuns = 2000

// UnchargedFromMap converts a map from positions to numbers.
func UnchargedFromMap(numbers map[int]int) (c UnchargedAttempts) {
	for _, position := range slices.Sorted(maps.Keys(numbers)) {
		c = appendRun(c, position, position, numbers[position])
	}
	return c
}

func appendRun(c UnchargedAttempts, first, last, n int) UnchargedAttempts {
	switch end := len(c) - 1; {
	case n <= 0 || first > last:
	case end >= 0 && c[end][1] == first-1 && c[end][2] == n:
		c[end][1] = last
	default:
		c = append(c, [3]int{first, last, n})
	}
	return c
}

// from returns the runs that end at or after a position.
func (c UnchargedAttempts) from(position int) UnchargedAttempts {
	return c[sort.Search(len(c), func(i int) bool { return c[i][1] >= position }):]
}

// At returns the number for one element.
func (c UnchargedAttempts) At(position int) int {
	if c = c.from(position); len(c) > 0 && c[0][0] <= position {
		return max(c[0][2], 0)
	}
	return 0
}

// Report adds an element that has had one more uncharged attempt to a worker's report, which may be nil.
func (c UnchargedAttempts) Report(report map[int]int, position int) map[int]int {
	if report == nil {
		report = make(map[int]int)
	}
	report[position] = c.At(position) + 1
	return report
}

// Within returns the numbers for a range of elements.
func (c UnchargedAttempts) Within(first, last int) (part UnchargedAttempts) {
	for c = c.from(first); len(c) > 0 && c[0][0] <= last; c = c[1:] {
		part = appendRun(part, max(c[0][0], first), min(c[0][1], last), c[0][2])
	}
	return part
}

// Merge returns the higher number for each element. Reports can therefore be merged more than once.
func (c UnchargedAttempts) Merge(other UnchargedAttempts) UnchargedAttempts {
	return c.combine(other, func(a, b int) int { return max(a, b) })
}

// Increment adds one attempt to each element of a range.
func (c UnchargedAttempts) Increment(first, last int) UnchargedAttempts {
	return c.combine(UnchargedAttempts{{first, last, 1}}, func(a, b int) int { return a + b })
}

func (c UnchargedAttempts) combine(other UnchargedAttempts, op func(a, b int) int) (result UnchargedAttempts) {
	if len(other) == 0 {
		return c
	}
	var bounds []int
	for _, run := range slices.Concat(c, other) {
		bounds = append(bounds, run[0], run[1]+1)
	}
	slices.Sort(bounds)
	for i, first := range bounds[:len(bounds)-1] {
		result = appendRun(result, first, bounds[i+1]-1, op(c.At(first), other.At(first)))
	}
	return result
}

// Compact drops the runs whose elements have finished. If more than [MaxUnchargedRuns] remain, it joins neighboring
// runs and keeps the higher number. An element may then skip an attempt number, but never repeats one.
func (c UnchargedAttempts) Compact(isFinished func(first, last int) bool) UnchargedAttempts {
	c = slices.DeleteFunc(slices.Clone(c), func(run [3]int) bool { return isFinished(run[0], run[1]) })
	for tolerance := 0; len(c) > MaxUnchargedRuns; tolerance = 2*tolerance + 1 {
		excess, joined := len(c)-MaxUnchargedRuns, c[:1]
		for _, run := range c[1:] {
			last := &joined[len(joined)-1]
			if excess > 0 && max(last[2]-run[2], run[2]-last[2]) <= tolerance {
				last[1], last[2] = run[1], max(last[2], run[2])
				excess--
			} else {
				joined = append(joined, run)
			}
		}
		c = joined
	}
	return c
}
