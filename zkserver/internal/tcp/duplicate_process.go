package tcp

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/ensemble"
)

// An acceptedConn is a connection from another member, for one stream.
type acceptedConn struct {
	*conn
	stream      stream
	processID   uint64 // random ID of the dialer's process
	credentials ensemble.Credentials
	done        chan struct{} // closed once all received data has been handled
}

// acceptedConns holds the connections from other members: one connection per stream and per data
// directory of the dialer. All connections for a data directory must come from one process. A
// second process would be running on a copy of the directory, and Raft would treat the votes and
// acknowledgments of both processes as coming from one member.
type acceptedConns struct {
	mu    sync.Mutex // protects conns
	conns []*acceptedConn
}

const (
	// rivalTimeout is how long a peer's process counts as alive after data was last received from
	// it. A live process sends a keepalive at least every 4 s.
	rivalTimeout = 5 * time.Second

	// pingTimeout is how long to wait for the connection of a member's earlier process to close
	// after a keepalive was sent on it. If the host has rebooted, it responds with a TCP reset.
	pingTimeout = 500 * time.Millisecond
)

// enter registers c as the connection for its stream. It closes the stream's previous connection
// and all connections from an earlier process of the same member, and waits for their handlers to
// return. If the earlier process is still alive, enter changes nothing and returns one of that
// process's connections.
func (a *acceptedConns) enter(c *acceptedConn) (rival *acceptedConn) {
	a.mu.Lock()
	var old []*acceptedConn
	for _, o := range a.conns {
		same := o.credentials.Number == c.credentials.Number && o.credentials.Directory == c.credentials.Directory
		other := same && o.processID != c.processID
		if other && o.stream != streamSnapshot && o.idleTime() < rivalTimeout {
			a.mu.Unlock()
			return o
		}
		if other || same && o.stream == c.stream {
			old = append(old, o)
		}
	}
	a.conns = slices.DeleteFunc(a.conns, func(o *acceptedConn) bool { return slices.Contains(old, o) })
	a.conns = append(a.conns, c)
	a.mu.Unlock()
	for _, o := range old {
		o.Close()
	}
	for _, o := range old {
		<-o.done
	}
	return nil
}

func (a *acceptedConns) leave(c *acceptedConn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.conns = slices.DeleteFunc(a.conns, func(o *acceptedConn) bool { return o == c })
}

func (a *acceptedConns) list() []*acceptedConn {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.conns)
}

// enter registers a connection unless another process of the same member is alive, and sends the
// result to the dialer.
func (t *Transport) enter(ctx context.Context, c *acceptedConn) error {
	rival := t.streams.enter(c)
	if rival != nil {
		late, cancel := context.WithTimeout(ctx, pingTimeout)
		defer cancel()
		for rival != nil && late.Err() == nil {
			async.Wake(rival.ping)
			select {
			case <-rival.done:
			case <-late.Done():
			}
			rival = t.streams.enter(c)
		}
	}
	var refused error
	if rival != nil {
		refused = rival.duplicateProcessError(c)
	}
	err := writeAnswer(c, "", nil, refused)
	if refused != nil {
		return refused
	}
	return err
}

// duplicateProcessError returns the error for refusing the new connection c because the process
// behind the existing connection is alive. The text is the same for every stream, so that it is
// logged only once.
func (a *acceptedConn) duplicateProcessError(c *acceptedConn) error {
	return fmt.Errorf("member %d is already running %s: the new connection, %s, is from another process with a copy of its data directory: stop the unwanted process, and give it an empty directory if it should be a separate member",
		c.credentials.Number, a.where(), c.where())
}

func (a *acceptedConn) where() string {
	host := a.RemoteAddr().String()
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	return fmt.Sprintf("on %s with address %q", host, a.credentials.Address)
}
