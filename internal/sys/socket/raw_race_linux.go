//go:build race

package socket

import (
	"runtime"
	"syscall"
	"unsafe"
)

// The race detector cannot see raw system calls. These functions report the same events as syscall.Read and
// syscall.Write: the access to the buffer, and that a write happens before the read that receives its data.
//
// The peer may use package net, so the happens-before edge must go through package syscall's unexported
// synchronization variable. An empty write or read has that effect and transfers nothing.

// raceBeforeWrite reports that b is about to be sent.
func raceBeforeWrite(b []byte) {
	runtime.RaceReadRange(unsafe.Pointer(unsafe.SliceData(b)), len(b))
	_, _ = syscall.Write(-1, nil) // syscall.Write records a release event for the race detector, even though the call fails.
}

// raceAfterRead reports that b has been received.
func raceAfterRead(b []byte) {
	runtime.RaceWriteRange(unsafe.Pointer(unsafe.SliceData(b)), len(b))
	// syscall.Read records an acquire event for the race detector, but only if the call succeeds.
	_, _ = syscall.Read(devNull, nil)
}

// devNull is a descriptor on which every read succeeds. It stays open until the process exits.
var devNull = func() int {
	fd, err := syscall.Open("/dev/null", syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		panic("sysmon: open /dev/null: " + err.Error())
	}
	return fd
}()
