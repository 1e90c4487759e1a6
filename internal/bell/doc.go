// Package bell wakes a goroutine without waking a thread.
//
// A send on a channel makes the receiver ready and wakes an idle thread for it, even if the sender is about to wait
// and its own thread will run the receiver (func ready in runtime/proc.go). In a virtual machine that takes 10 µs. A
// goroutine that the network poller finds ready runs on the thread that has polled, and none is woken (func
// findRunnable). A [Bell] takes that way, on Linux.
//
// It goes with a channel of tokens. Each sender calls [Bell.Ring] after its send, and the one receiver chooses each
// time between the channel and [Bell.Receive].
//
// The price is that no other thread polls meanwhile. If the goroutine then makes a slow system call, nobody notices
// network input or timers until that returns, or for 10 to 20 ms (func sysmon).
package bell
