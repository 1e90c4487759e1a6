package boottime

import (
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Now returns the current time in nanoseconds.
func Now() int64 {
	var ts unix.Timespec
	// RawSyscall is safe, because the call never blocks. Syscall would wake the runtime's sysmon
	// thread in an idle worker at every lease renewal.
	if _, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ts)), 0); errno != 0 {
		panic("boottime: CLOCK_BOOTTIME is unavailable: " + errno.Error()) // available since Linux 2.6.39
	}
	return ts.Nano()
}

// An Alarm wakes one goroutine at an absolute time. If the machine was suspended at that time, the
// alarm fires on resume. An Alarm has no Close method and lasts until the process exits.
type Alarm struct{ f *os.File }

// NewAlarm returns an alarm that is not set.
func NewAlarm() (*Alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("create timer: %w", err)
	}
	return &Alarm{os.NewFile(uintptr(fd), "alarm")}, nil
}

// Set schedules the alarm for the given time, on the same clock as [Now]. It replaces any earlier
// setting.
func (a *Alarm) Set(at int64) error {
	conn, err := a.f.SyscallConn()
	if err != nil {
		return err
	}
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(max(at, 1))} // 0 would disarm the timer
	var failed error
	err = conn.Control(func(fd uintptr) {
		failed = unix.TimerfdSettime(int(fd), unix.TFD_TIMER_ABSTIME, &spec, nil)
	})
	if err != nil {
		return err
	}
	return failed
}

// Wait blocks until the alarm has fired.
func (a *Alarm) Wait() error {
	var expirations [8]byte
	_, err := a.f.Read(expirations[:])
	return err
}
