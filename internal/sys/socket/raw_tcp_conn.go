package socket

import (
	"net"
	"sync/atomic"
	"syscall"
)

// RawTCPConn is a TCP connection that uses a [RawStream]. It supports one concurrent reader and one
// concurrent writer.
type RawTCPConn struct {
	*net.TCPConn
	stream *RawStream
}

// WrapTCP wraps a plain TCP connection in a *[RawTCPConn]. It returns any other connection unchanged.
func WrapTCP(nc net.Conn) net.Conn {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return nc
	}
	stream, err := NewRawStream(tcp)
	if err != nil {
		return nc
	}
	return &RawTCPConn{TCPConn: tcp, stream: stream}
}

// runsOwnCode is set by [RunsOnlyOwnCode].
var runsOwnCode atomic.Bool

// RunsOnlyOwnCode declares that the process runs no code of mw's users. A user's handler can compute for seconds, and
// would delay all other goroutines while the runtime's monitor thread sleeps.
func RunsOnlyOwnCode() { runsOwnCode.Store(true) }

// WrapTCPInDaemon is like [WrapTCP] after [RunsOnlyOwnCode]. Otherwise it returns the connection unchanged.
func WrapTCPInDaemon(nc net.Conn) net.Conn {
	if !runsOwnCode.Load() {
		return nc
	}
	return WrapTCP(nc)
}

// Read implements [net.Conn].
func (c *RawTCPConn) Read(b []byte) (int, error) {
	n, err := c.stream.Read(b)
	switch e := err.(type) {
	case syscall.Errno:
		err = &net.OpError{Op: "read", Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: e}
	case *net.OpError:
		e.Op = "read" // replaces "raw-read", which would confuse users
	}
	return n, err
}

// TryWrite writes as much of b as possible without blocking, and returns the number of bytes
// written. On an error it returns 0; a following Write reports the error.
func (c *RawTCPConn) TryWrite(b []byte) int { return c.stream.TryWrite(b) }

// Write implements [net.Conn].
func (c *RawTCPConn) Write(b []byte) (int, error) {
	n := c.TryWrite(b)
	if n == len(b) {
		return n, nil
	}
	more, err := c.TCPConn.Write(b[n:])
	return n + more, err
}
