package soak

import "slices"

// MinSamples is the length of the shortest series that [Growth] can judge.
const MinSamples = 20

// A Tolerance is the growth that still counts as a plateau: an absolute amount plus a fraction of
// the earlier level.
type Tolerance struct{ Absolute, Fraction float64 }

// Growth reports whether a series of evenly spaced samples keeps growing, and returns the levels
// that it compared. The series must have at least [MinSamples] samples.
//
// The first quarter of the series is the warm-up, and is ignored. The level of each other quarter
// is its lower quartile, which ignores spikes and uncollected garbage. The series grows if the last
// level exceeds the first by more than the tolerance, and each of the two steps contributes at
// least a fifth of the rise. A single step, such as a server that becomes the leader, is therefore
// not a leak.
func Growth(samples []float64, tolerance Tolerance) (levels [3]float64, grows bool) {
	n := len(samples)
	for i := range levels {
		quarter := slices.Sorted(slices.Values(samples[(i+1)*n/4 : (i+2)*n/4]))
		levels[i] = quarter[len(quarter)/4]
	}
	rise := levels[2] - levels[0]
	smallerStep := min(levels[1]-levels[0], levels[2]-levels[1])
	return levels, rise > tolerance.Absolute+tolerance.Fraction*levels[0] && smallerStep >= rise/5
}
