package rawio

import (
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// NewTimer returns a stopped Timer. The caller must close it.
func NewTimer() (*Timer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	t := &Timer{file: os.NewFile(uintptr(fd), "timerfd")}
	// Setting a deadline fails if the poller could not register the descriptor.
	if err = t.file.SetReadDeadline(time.Time{}); err == nil {
		t.stream, err = NewStream(t.file)
	}
	if err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

// setTimer arms the timerfd.
func setTimer(fd uintptr, d time.Duration) {
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(d, 1)))} // zero would disarm the timer
	// The call fails only if its arguments are invalid.
	_, _, _ = unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, fd, 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0)
}
