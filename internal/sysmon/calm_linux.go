package sysmon

import (
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// The kernel may end a thread's sleep later than asked, by the thread's timer slack: see PR_SET_TIMERSLACK(2const).
const (
	usualSlack = 50_000 // ns; the kernel's default
	calmSlack  = 2_000_000
)

var calmed atomic.Bool

// Calm has the monitor look around every 2 ms, not every 20 µs, and reports whether it does. It does not in a program
// that uses cgo, nor if somebody has chosen a timer slack for the process.
//
// The caller owns the process, and has two things to see to:
//
//   - A goroutine in a system call keeps its place among the GOMAXPROCS for up to 4 ms. So there should be one more
//     for each goroutine that often blocks.
//   - Only a privileged process may set the slack of one other thread, so all get it, and those that they start.
//     The threads that do the work must give it back: see [Exempt].
func Calm() bool {
	if slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err != nil || slack != usualSlack {
		return calmed.Load()
	}
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, calmSlack, 0); errno != 0 {
		return false
	}
	calmed.Store(true)
	return true
}

// Exempt gives the calling thread its usual timer slack back after [Calm], and else does nothing. The monitor runs no
// goroutine, so it never calls this. Each busy loop of a calmed process does, once a round: sooner or later it runs
// on every thread that works. It costs as much as reading the clock a few times.
//
// A thread that is not exempt ends timers up to 2 ms late, naps as long before it takes over a goroutine that waits
// for another thread (func runqgrab in runtime/proc.go), and passes its slack on to the processes that it starts.
func Exempt() {
	if calmed.Load() {
		_, _, _ = unix.RawSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, usualSlack, 0)
	}
}
