//go:build !linux || race

package sysmon

import (
	"errors"
	"syscall"
)

// The race detector learns from these calls what happens before what in two ends of a connection.

// Read is read(2) of a descriptor in non-blocking mode. n means nothing if there is an error.
func Read(fd uintptr, b []byte) (n int, errno syscall.Errno) { return result(syscall.Read(int(fd), b)) }

func write(fd uintptr, b []byte) (int, syscall.Errno) { return result(syscall.Write(int(fd), b)) }

func recv(fd uintptr, b []byte) (int, syscall.Errno) { return Read(fd, b) }

func send(fd uintptr, b []byte) (int, syscall.Errno) { return write(fd, b) }

func result(n int, err error) (int, syscall.Errno) {
	errno, _ := errors.AsType[syscall.Errno](err)
	return max(n, 0), errno
}
