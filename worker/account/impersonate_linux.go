package account

import (
	"fmt"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Do calls f with the user's file system permissions. Files that f opens remain usable afterwards.
// Goroutines that f starts keep the permissions of the process.
func (a *Account) Do(f func() error) error {
	if a == nil {
		return f()
	}
	done := make(chan error)
	go func() { // the thread stays locked, so it is destroyed when the goroutine exits
		runtime.LockOSThread()
		err := a.become()
		if err == nil {
			err = f()
		}
		done <- err
	}()
	return <-done
}

// become switches the calling thread, and no other thread, to the user's file system IDs. The
// kernel then drops root's file capabilities from that thread.
func (a *Account) become() error {
	groups := append([]uint32{a.GID}, a.Groups...)
	if _, _, errno := unix.RawSyscall(unix.SYS_SETGROUPS, uintptr(len(groups)), uintptr(unsafe.Pointer(&groups[0])), 0); errno != 0 {
		return fmt.Errorf("switch to the user %s: %w", a.Name, errno)
	}
	const ask = ^uintptr(0) // an invalid ID; passing it only queries the current ID
	for _, call := range []struct{ trap, id uintptr }{{unix.SYS_SETFSGID, uintptr(a.GID)}, {unix.SYS_SETFSUID, uintptr(a.UID)}} {
		_, _, _ = unix.RawSyscall(call.trap, call.id, 0, 0) // returns the previous ID and never an error
		if now, _, _ := unix.RawSyscall(call.trap, ask, 0, 0); uint32(now) != uint32(call.id) {
			return fmt.Errorf("switch to the user %s: %w", a.Name, unix.EPERM)
		}
	}
	return nil
}

// Access checks the user's permission for a file, like access(2). The how parameter is a
// combination of unix.R_OK, W_OK and X_OK. Access must be called inside [Account.Do].
func (a *Account) Access(path string, how uint32) error {
	if a == nil {
		return unix.Access(path, how)
	}
	// access(2) would check the real user ID, which is still root.
	err := unix.Faccessat2(unix.AT_FDCWD, path, how, unix.AT_EACCESS)
	if err != unix.ENOSYS && err != unix.EPERM {
		return err
	}
	var stat unix.Stat_t // fallback for Linux before 5.8 and some containers
	if err := unix.Stat(path, &stat); err != nil {
		return err
	}
	if a.bits(stat.Uid, stat.Gid, stat.Mode)&how != how {
		return unix.EACCES
	}
	return nil
}
