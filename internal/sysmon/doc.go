// Package sysmon keeps the Go runtime's monitor thread from costing more than the work that it watches.
//
// Before each system call that could block, a goroutine tells the runtime. If the process was idle, that wakes the
// monitor, which then looks around every 20 µs until the process is idle again (func sysmon in runtime/proc.go). For
// a process that handles one short request at a time, this takes as long as the requests, and delays them.
//
// There are two remedies:
//
//	calls that never block      are made without telling the runtime: [Stream], [Read], [FS], [Path], [Yield]
//	a process whose calls do    has its monitor look less often: [Calm], [StartCalm], [Exempt]
//
// Both work on Linux. Elsewhere the calls are ordinary ones, and the monitor stays as it is.
//
// The monitor also interrupts goroutines that compute for long while others are ready to run. If it sleeps, that
// begins with the next timer or ordinary system call of the process, whichever comes first.
package sysmon
