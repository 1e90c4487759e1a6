// Package rawio reads and writes non-blocking sockets and pipes without waking the Go runtime's monitor thread.
//
// An ordinary system call notifies the runtime that it may block. In an idle process this wakes the monitor, which
// then polls every 20 µs until the process is idle again (func sysmon in runtime/proc.go). A call on a non-blocking
// descriptor never blocks, so [Stream], [TCPConn] and [Read] use raw system calls on Linux. This cuts the round trip of a
// ZooKeeper request on an idle connection from 140 µs to 80 µs, and its CPU time from 90 µs to 50 µs. The idle latency
// of "mw bench queue" consists of such requests. Other systems use ordinary system calls.
//
// The monitor also preempts long-running goroutines. While it sleeps, preemption resumes only with the process's next
// timer or ordinary system call.
package rawio
