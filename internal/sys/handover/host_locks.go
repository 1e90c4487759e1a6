package handover

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"syscall"
)

// This file provides named locks that exclude the other processes of a host, whatever their accounts.
//
// A lock is a bound socket in Linux's abstract namespace. It therefore needs no shared directory, ends with its
// process, and applies to one network namespace. On other systems, every lock succeeds.

// HostLocks is a set of locks. The zero value is an empty set. It is not safe for concurrent use.
type HostLocks struct {
	held map[string]io.Closer
}

func address(name string) *net.UnixAddr {
	sum := sha256.Sum256([]byte(name)) // An address has at most 107 bytes.
	return &net.UnixAddr{Net: "unixgram", Name: fmt.Sprintf("@mw-lock-%x", sum[:16])}
}

// TryLock takes a lock that the set may already hold. It returns false if the lock is held elsewhere.
func (s *HostLocks) TryLock(name string) bool {
	if s.held[name] != nil || runtime.GOOS != "linux" {
		return true
	}
	socket, err := net.ListenUnixgram("unixgram", address(name))
	if err != nil { // A sandbox that forbids such sockets has no locks, like a system other than Linux.
		return !errors.Is(err, syscall.EADDRINUSE) && !errors.Is(err, syscall.EMFILE) && !errors.Is(err, syscall.ENFILE)
	}
	s.add(name, socket)
	return true
}

func (s *HostLocks) add(name string, socket io.Closer) {
	if s.held == nil {
		s.held = make(map[string]io.Closer)
	}
	s.held[name] = socket
}

// Unlock releases a lock, if the set holds it.
func (s *HostLocks) Unlock(name string) {
	if socket := s.held[name]; socket != nil {
		_ = socket.Close()
		delete(s.held, name)
	}
}

// UnlockAll releases all locks of the set.
func (s *HostLocks) UnlockAll() {
	for name := range s.held {
		s.Unlock(name)
	}
}

// IsHeldElsewhere reports whether another set holds the lock. It never makes a concurrent [HostLocks.TryLock] fail.
func (s *HostLocks) IsHeldElsewhere(name string) bool {
	if s.held[name] != nil || runtime.GOOS != "linux" {
		return false
	}
	socket, err := net.DialUnix("unixgram", nil, address(name))
	if err != nil {
		return false
	}
	_ = socket.Close()
	return true
}

// Save passes the locks to the process's next program, which must call [HostLocks.Adopt].
func (s *HostLocks) Save(h *Handover) map[string]FD {
	saved := make(map[string]FD, len(s.held))
	for name, socket := range s.held {
		saved[name] = h.Add(socket)
	}
	return saved
}

// Adopt adds the locks that the previous program has saved.
func (s *HostLocks) Adopt(saved map[string]FD) {
	for name, fd := range saved {
		s.add(name, fd.File(name))
	}
}
