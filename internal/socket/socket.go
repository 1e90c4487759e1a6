// Package socket makes small reads and writes of plain TCP connections cheap: they do not wake the Go runtime's
// monitor, see package [sysmon].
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

// Conn is a plain TCP connection. One goroutine at a time may read, and one may write.
type Conn struct {
	*net.TCPConn
	stream *sysmon.Stream
}

// Quick returns a *[Conn] for a plain TCP connection, and every other connection as it is.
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

// Read is that of [net.Conn].
func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.stream.Read(b)
	switch e := err.(type) {
	case syscall.Errno:
		err = &net.OpError{Op: "read", Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: e}
	case *net.OpError:
		e.Op = "read" // not "raw-read": people read this
	}
	return n, err
}

// TryWrite writes what the connection takes at once, and returns how much that is. After an error it is
// nothing, and Write meets the error.
func (c *Conn) TryWrite(b []byte) int { return c.stream.TryWrite(b) }

// Write is that of [net.Conn].
func (c *Conn) Write(b []byte) (int, error) {
	n := c.TryWrite(b)
	if n == len(b) {
		return n, nil
	}
	more, err := c.TCPConn.Write(b[n:])
	return n + more, err
}
