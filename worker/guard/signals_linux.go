package guard

import (
	"os"
	"os/signal"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// dropHandlers undoes that Go handles the signals which nobody sends to a guard: before its exec, each command would have
// to undo it anew, by a system call for each signal. Nor does the kernel then interrupt a thread for each command that ends.
// To ignore SIGCHLD would be something else: then nobody could wait for commands.
func dropHandlers() {
	const firstOfRealTime, last = 35, 64 // the C libraries keep those before for themselves
	drop := []os.Signal{syscall.SIGCHLD}
	for sig := firstOfRealTime; sig <= last; sig++ {
		drop = append(drop, syscall.Signal(sig))
	}
	signal.Ignore(drop...) // this makes the runtime forget its handlers, and commands would inherit it
	var byDefault [64]byte // longer than any struct sigaction
	for _, sig := range drop {
		_, _, _ = syscall.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig.(syscall.Signal)), uintptr(unsafe.Pointer(&byDefault)), 0, 8, 0, 0)
	}
}
