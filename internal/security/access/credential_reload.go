package access

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"
)

// A Current reloads an access file for each new connection, so that a replaced file takes effect
// without a restart. While the file is missing or invalid, the last valid content is used. A
// Current is safe for concurrent use.
type Current struct {
	path string
	last atomic.Pointer[File]
}

// Follow returns a [Current] that reloads f from its path. Long-running programs should use it.
func (f *File) Follow() *Current {
	c := &Current{path: f.path}
	c.last.Store(f)
	return c
}

// File reloads the access file and returns its latest valid content.
func (c *Current) File() *File {
	if f, err := Read(c.path); err == nil {
		c.last.Store(f)
	}
	return c.last.Load()
}

// Dial reloads the access file and opens a connection with it; see [File.Dial].
func (c *Current) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return c.File().Dial(ctx, network, addr)
}

// A Dial is a function that opens a network connection.
type Dial = func(ctx context.Context, network, addr string) (net.Conn, error)

// Fresh wraps the dial function so that its connections fail once the password in the access file
// changes. The client must then reconnect, which is necessary because ZooKeeper keeps the identity
// with which a connection first authenticated. A nil dial function means plain TCP.
func (c *Current) Fresh(dial Dial) Dial {
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &passwordCheckConn{Conn: nc, current: c, user: c.File().User, lastCheck: time.Now()}, nil
	}
}

// reloadInterval is the minimum time between two checks of the access file for a new password. A
// connection makes the check when it is written to.
const reloadInterval = time.Second

// errReplaced ends a connection whose password is out of date. The session continues on a new
// connection.
var errReplaced = errors.New("access: the file was replaced")

type passwordCheckConn struct {
	net.Conn
	current   *Current
	user      string    // File.User when the connection was opened
	lastCheck time.Time // owned by the writing goroutine
}

func (f *passwordCheckConn) Write(b []byte) (int, error) {
	if now := time.Now(); now.Sub(f.lastCheck) >= reloadInterval {
		f.lastCheck = now
		if f.current.File().User != f.user {
			return 0, errReplaced
		}
	}
	return f.Conn.Write(b)
}

// User returns the credentials to add to a session, in the form that coordinator.Config expects:
// "digest" and "worker:PASSWORD". Both results are empty for an X509 file.
func (c *Current) User() (scheme, secret string) {
	if f := c.File(); f.User != "" {
		return Digest, f.User
	}
	return "", ""
}
