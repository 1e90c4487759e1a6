package task

import (
	"errors"
	"fmt"
)

// MilliGPUs is the resource for a share of one GPU, in thousandths. Workers do not offer it: shares
// are taken from their [GPUs]. In the result of [Amounts.Less], it is the largest free share of a
// partly used GPU.
const MilliGPUs = "milligpus"

const (
	wholeGPU = 1000
)

// coversShare reports whether a share fits on a partly used GPU, or on a free GPU that the same needs
// do not claim.
func (a Amounts) coversShare(needs Amounts) bool {
	share, spare := needs[MilliGPUs], a[GPUs]-needs[GPUs]
	return share <= 0 || spare >= 0 && share <= a[MilliGPUs] || spare > 0 && share < wholeGPU
}

// takeShare subtracts a share in place. It tracks only one partly used GPU, so the result is an
// estimate if the shares differ in size. The worker itself never oversubscribes a GPU.
func (a Amounts) takeShare(share int64) {
	switch _, hasGPUs := a[GPUs]; {
	case share <= 0 || !hasGPUs:
	case share <= a[MilliGPUs]:
		a[MilliGPUs] -= share
	default:
		a[GPUs]--
		a[MilliGPUs] = max(a[MilliGPUs], wholeGPU-share)
	}
}

func (s *Spec) validateGPUShare() error {
	switch share := s.Needs[MilliGPUs]; {
	case share >= wholeGPU:
		return fmt.Errorf("task: spec: needs: %s is %d, must be less than %d; request whole devices as gpus", MilliGPUs, share, wholeGPU)
	case share > 0 && s.Needs[GPUs] > 0:
		return errors.New("task: spec: needs: request whole GPUs or a share of one GPU, not both")
	}
	return nil
}
