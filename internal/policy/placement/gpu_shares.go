package placement

import (
	"maps"
	"slices"

	"github.com/mwqueue/mw/task"
)

// WholeGPU is one GPU in the unit of [task.MilliGPUs].
const WholeGPU = 1000

// SharedGPUs holds the thousandths in use of each of a worker's shared GPUs. An entry of 0 is unused.
type SharedGPUs []int64

// BestFit returns the index for another share. Like the worker, it chooses the fullest GPU with room.
func (s SharedGPUs) BestFit(share int64) int {
	best := len(s)
	for i, used := range s {
		if used+share <= WholeGPU && (best == len(s) || used > s[best]) {
			best = i
		}
	}
	return best
}

// Take subtracts needs from a worker's free resources, and puts a GPU share on the GPU with the given index.
// It modifies neither s nor its arguments.
func (s SharedGPUs) Take(left, needs task.Amounts, gpu int) (SharedGPUs, task.Amounts) {
	share := needs[task.MilliGPUs]
	if _, hasGPUs := left[task.GPUs]; share <= 0 || !hasGPUs {
		return s, left.Less(needs)
	}
	others := maps.Clone(needs)
	others[task.MilliGPUs] = 0
	left = left.Less(others)
	s = append(slices.Clone(s), make(SharedGPUs, max(0, gpu+1-len(s)))...)
	if s[gpu] == 0 {
		left[task.GPUs]--
	}
	s[gpu] += share
	left[task.MilliGPUs] = 0
	for _, used := range s {
		if used > 0 {
			left[task.MilliGPUs] = max(left[task.MilliGPUs], WholeGPU-used)
		}
	}
	return s, left
}
