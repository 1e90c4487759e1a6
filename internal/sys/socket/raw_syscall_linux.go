package socket

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// RawRead calls read(2) on a non-blocking descriptor. n is meaningless if errno is not zero.
func RawRead(fd uintptr, b []byte) (n int, errno syscall.Errno) { return input(unix.SYS_READ, fd, b) }

func write(fd uintptr, b []byte) (int, syscall.Errno) { return output(unix.SYS_WRITE, fd, b, 0) }

// recv and send work only on sockets. They skip the kernel's generic file checks (vfs_read and vfs_write in
// fs/read_write.c).
func recv(fd uintptr, b []byte) (int, syscall.Errno) { return input(unix.SYS_RECVFROM, fd, b) }

func send(fd uintptr, b []byte) (int, syscall.Errno) {
	return output(unix.SYS_SENDTO, fd, b, unix.MSG_NOSIGNAL)
}

// input makes a system call that fills b.
func input(call, fd uintptr, b []byte) (int, syscall.Errno) {
	n, errno := rawCall(call, fd, b, 0)
	if errno == 0 {
		raceAfterRead(b[:n])
	}
	return n, errno
}

// output makes a system call that sends b.
func output(call, fd uintptr, b []byte, flags uintptr) (int, syscall.Errno) {
	raceBeforeWrite(b)
	return rawCall(call, fd, b, flags)
}

func rawCall(call, fd uintptr, b []byte, flags uintptr) (int, syscall.Errno) {
	n, _, errno := syscall.RawSyscall6(call, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), flags, 0, 0)
	return int(n), errno
}
