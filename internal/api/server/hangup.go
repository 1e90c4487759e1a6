package server

import (
	"errors"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// hasHungUp reports whether the client has closed a connection on which it has sent a complete request. It
// discards any further data, such as a TLS alert, and does not block.
func hasHungUp(conn net.Conn) (closed bool) {
	if c, ok := conn.(interface{ NetConn() net.Conn }); ok {
		conn = c.NetConn()
	}
	c, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return true
	}
	err = raw.Control(func(fd uintptr) {
		var discarded [512]byte
		for range 4 {
			n, _, err := unix.Recvfrom(int(fd), discarded[:], unix.MSG_DONTWAIT)
			if err != nil || n == 0 {
				closed = !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR)
				return
			}
		}
	})
	return closed || err != nil
}
