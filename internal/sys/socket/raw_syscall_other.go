//go:build !linux

package socket

import (
	"errors"
	"syscall"
)

// RawRead calls read(2) on a non-blocking descriptor. n is meaningless if errno is not zero.
func RawRead(fd uintptr, b []byte) (n int, errno syscall.Errno) {
	return result(syscall.Read(int(fd), b))
}

func write(fd uintptr, b []byte) (int, syscall.Errno) { return result(syscall.Write(int(fd), b)) }

func recv(fd uintptr, b []byte) (int, syscall.Errno) { return RawRead(fd, b) }

func send(fd uintptr, b []byte) (int, syscall.Errno) { return write(fd, b) }

func result(n int, err error) (int, syscall.Errno) {
	errno, _ := errors.AsType[syscall.Errno](err)
	return max(n, 0), errno
}
