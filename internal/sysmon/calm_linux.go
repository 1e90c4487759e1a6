package sysmon

import (
	"runtime"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// The kernel may end a thread's sleep later than asked, by the thread's timer slack: see PR_SET_TIMERSLACK(2const).
const (
	usualSlack = 50_000 // ns; the kernel's default
	calmSlack  = 1_000_000
)

var calmed atomic.Bool

// Calm has the monitor look around every millisecond, not every 20 µs, and reports whether it does. It does not in a
// program that uses cgo, nor if somebody has chosen a timer slack for the process.
//
// The caller owns the process, and has two things to see to:
//
//   - A goroutine in a system call keeps its place among the GOMAXPROCS for up to 2 ms while others wait for one. So
//     there should be one more for each goroutine that often blocks, unless the others can wait so long.
//   - Only a privileged process may set the slack of one other thread, so all get it, and those that they start.
//     The threads that do the work must give it back: see [Exempt].
func Calm() bool {
	if threadSlack() == usualSlack {
		_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, calmSlack, 0) // the slack tells
	}
	return StartedCalm()
}

// StartCalm is [Calm] for a process that start starts, which may use cgo: a process begins with the slack of the
// thread that has started it. That process must call [StartedCalm].
func StartCalm(start func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if threadSlack() == usualSlack {
		setThreadSlack(calmSlack)
		defer setThreadSlack(usualSlack)
	}
	return start()
}

// StartedCalm reports whether this process was started by [StartCalm]. If so, all that is said of [Calm] holds.
func StartedCalm() bool {
	if threadSlack() == calmSlack {
		calmed.Store(true)
	}
	return calmed.Load()
}

// Exempt gives the calling thread its usual timer slack back in a calm process, and else does nothing. The monitor
// runs no goroutine, so it never calls this. Each busy loop of a calm process does, once a round: sooner or later it
// runs on every thread that works. It costs as much as reading the clock a few times.
//
// A thread that is not exempt ends timers up to a millisecond late, naps as long before it takes over a goroutine
// that waits for another thread (func runqgrab in runtime/proc.go), and passes its slack on to the processes that it
// starts.
func Exempt() {
	if calmed.Load() {
		setThreadSlack(usualSlack)
	}
}

// threadSlack returns 0 if the kernel does not say.
func threadSlack() int {
	slack, _ := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	return slack
}

func setThreadSlack(ns uintptr) {
	_, _, _ = unix.RawSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, ns, 0)
}
