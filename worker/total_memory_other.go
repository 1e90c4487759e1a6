//go:build !linux

package worker

import "math"

func cgroupMemory() int64 { return math.MaxInt64 }
