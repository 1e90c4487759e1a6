//go:build !linux

package hostinfo

import "golang.org/x/sys/unix"

// Memory returns the machine's memory in bytes, or 0 if the amount is unknown.
func Memory() int64 {
	n, err := unix.SysctlUint64("hw.memsize")
	if err != nil {
		return 0
	}
	return int64(n)
}
