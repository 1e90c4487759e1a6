package handover

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// anonymousFile returns a file in memory, because the state may contain secrets.
func anonymousFile() (*os.File, error) {
	fd, err := unix.MemfdCreate("handover", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	return os.NewFile(uintptr(fd), "handover"), nil
}

// deathSignal is the signal that the process receives when its parent dies. Only the first thread has that
// setting, and packages are initialized on that thread.
var deathSignal = func() (signal int32) {
	_, _, _ = unix.RawSyscall(unix.SYS_PRCTL, unix.PR_GET_PDEATHSIG, uintptr(unsafe.Pointer(&signal)), 0)
	return signal
}()

// keepDeathSignal copies the setting to the current thread, which is the only thread that survives an exec.
func keepDeathSignal() { _ = unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(deathSignal), 0, 0, 0) }

// ignoreRequests ignores SIGUSR2, which requests a handover and would kill a program whose runtime has not started.
// signal.Ignore could not be undone.
func ignoreRequests() (undo func()) {
	const ignore, maskBytes = 1, 8
	type action [4]uint64 // the kernel's struct sigaction, which starts with the handler
	swap := func(a action) (old action) {
		_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(unix.SIGUSR2),
			uintptr(unsafe.Pointer(&a)), uintptr(unsafe.Pointer(&old)), maskBytes, 0, 0)
		return old
	}
	old := swap(action{ignore})
	return func() { swap(old) }
}
