package tcp

import (
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/socket"
)

// A conn is a connection that has completed the handshake. Each read and write must make progress
// within a timeout. There is no timeout for a whole message, because a large message may take a
// long time on a slow link.
type conn struct {
	net.Conn
	joining bool // the dialer has not joined an ensemble yet

	// Only accepted connections use the fields below.
	accepted time.Time
	lastRead atomic.Int64  // time of the last read, in nanoseconds after the accepted field
	ping     chan struct{} // signaled to send a keepalive immediately
}

const (
	keepaliveEvery = 2 * time.Second
	idleTimeout    = 10 * time.Second

	// keepalive is the byte that the acceptor sends as a keepalive. The dialer's keepalive is an
	// empty record.
	keepalive = 0xff

	// stepBytes is the amount of data that must be written within each writeTimeout.
	stepBytes = 256 << 10
)

// accept wraps the acceptor's side of a connection.
func (h hello) accept(c net.Conn) *conn {
	return &conn{Conn: socket.WrapTCP(c), joining: h.from.Cluster == 0, accepted: time.Now(), ping: make(chan struct{}, 1)}
}

// idleTime returns the time since the last read.
func (c *conn) idleTime() time.Duration {
	return time.Since(c.accepted) - time.Duration(c.lastRead.Load())
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(idleTimeout)); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.lastRead.Store(int64(time.Since(c.accepted)))
	}
	return n, err
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (n int, err error) {
	for len(p) > 0 && err == nil {
		var m int
		if err = c.SetWriteDeadline(time.Now().Add(writeTimeout)); err == nil {
			m, err = c.Conn.Write(p[:min(len(p), stepBytes)])
		}
		n, p = n+m, p[m:]
	}
	return n, err
}

// readKeepalives reads the acceptor's keepalives until the connection closes.
func (c *conn) readKeepalives() error {
	b := make([]byte, 64)
	for {
		n, err := c.Read(b)
		if err != nil {
			return err
		}
		for _, got := range b[:n] {
			if got != keepalive {
				return errMalformed
			}
		}
	}
}

// keepAlive sends the acceptor's keepalives until done is closed or a write fails.
func (c *conn) keepAlive(done <-chan struct{}) {
	every := async.NewAlignedTicker(keepaliveEvery)
	defer every.Stop()
	for {
		select {
		case <-done:
			return
		case <-every.C:
		case <-c.ping:
		}
		if _, err := c.Write([]byte{keepalive}); err != nil {
			c.Close()
			return
		}
	}
}

// isClosed reports whether err is the normal end of a connection.
func isClosed(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) }
