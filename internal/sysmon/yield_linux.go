package sysmon

import "golang.org/x/sys/unix"

// Yield gives the processor to a thread of any process that waits for it, see sched_yield(2). The goroutine keeps its
// place among the GOMAXPROCS meanwhile, which beside a busy process may be some milliseconds.
func Yield() { _, _, _ = unix.RawSyscall(unix.SYS_SCHED_YIELD, 0, 0, 0) }
