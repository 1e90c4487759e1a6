// Package socket wraps plain TCP connections so that reads and writes do not wake the Go runtime's
// monitor thread. See package [sysmon] for the gain.
//
//	nc, err := listener.Accept()
//	…
//	nc = socket.Quick(nc)
package socket

import (
	"net"
	"syscall"

	"github.com/mwqueue/mw/internal/sysmon"
)

// Conn is a TCP connection that uses a [sysmon.Stream]. It supports one concurrent reader and one
// concurrent writer.
type Conn struct {
	*net.TCPConn
	stream *sysmon.Stream
}

// Quick wraps a plain TCP connection in a *[Conn]. It returns any other connection unchanged.
func Quick(nc net.Conn) net.Conn {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return nc
	}
	stream, err := sysmon.NewStream(tcp)
	if err != nil {
		return nc
	}
	return &Conn{TCPConn: tcp, stream: stream}
}

// Read implements [net.Conn].
func (c *Conn) Read(b []byte) (int, error) {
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
func (c *Conn) TryWrite(b []byte) int { return c.stream.TryWrite(b) }

// Write implements [net.Conn].
func (c *Conn) Write(b []byte) (int, error) {
	n := c.TryWrite(b)
	if n == len(b) {
		return n, nil
	}
	more, err := c.TCPConn.Write(b[n:])
	return n + more, err
}
