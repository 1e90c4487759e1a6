//go:build !linux

package worker

import "golang.org/x/sys/unix"

// totalMemory returns the machine's memory in bytes, or 0 if the amount is unknown.
func totalMemory() int64 {
	n, err := unix.SysctlUint64("hw.memsize")
	if err != nil {
		return 0
	}
	return int64(n)
}
