//go:build !linux

package worker

import (
	"math"

	"golang.org/x/sys/unix"
)

func cgroupMemory() int64 { return math.MaxInt64 }

// machineMemory returns the machine's memory in bytes, or 0 if the amount is unknown.
func machineMemory() int64 {
	n, err := unix.SysctlUint64("hw.memsize")
	if err != nil {
		return 0
	}
	return int64(n)
}
