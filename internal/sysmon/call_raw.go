//go:build linux && !race

package sysmon

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Read is read(2) of a descriptor in non-blocking mode. n means nothing if there is an error.
func Read(fd uintptr, b []byte) (n int, errno syscall.Errno) {
	return transfer(unix.SYS_READ, fd, b, 0)
}

func write(fd uintptr, b []byte) (int, syscall.Errno) { return transfer(unix.SYS_WRITE, fd, b, 0) }

// recv and send are for sockets. They skip the checks that the kernel makes for any file (vfs_read and vfs_write in
// fs/read_write.c).
func recv(fd uintptr, b []byte) (int, syscall.Errno) { return transfer(unix.SYS_RECVFROM, fd, b, 0) }

func send(fd uintptr, b []byte) (int, syscall.Errno) {
	return transfer(unix.SYS_SENDTO, fd, b, unix.MSG_NOSIGNAL)
}

func transfer(call, fd uintptr, b []byte, flags uintptr) (int, syscall.Errno) {
	n, _, errno := syscall.RawSyscall6(call, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), flags, 0, 0)
	return int(n), errno
}
