package zkserver

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/socket"
	"github.com/mwqueue/mw/zkserver/command"
	"github.com/mwqueue/mw/zkserver/operators"
	"github.com/mwqueue/mw/zkserver/session"
	"github.com/mwqueue/mw/zkserver/tree"
)

// These errors end a connection. None of them ends its session.
var (
	errClientGone     = errors.New("zkserver: client closed the connection")
	errFinished       = errors.New("zkserver: last reply sent")
	errServerStops    = errors.New("zkserver: server stops")
	errMoved          = errors.New("zkserver: session moved to another connection")
	errSessionOver    = errors.New("zkserver: session is over")
	errSlowReader     = errors.New("zkserver: client does not read its events")
	errRestored       = errors.New("zkserver: state replaced by a snapshot")
	errOrder          = errors.New("zkserver: replies out of order")
	errTooManyWatches = errors.New("zkserver: too many watches set again")
	errNoLeader       = errors.New("zkserver: no leader is heard")
	errLeaderBack     = errors.New("zkserver: a leader is back, so that writes are possible")
	errBadFrame       = errors.New("zkserver: request without header")
	errUntrusted      = errors.New("zkserver: certificate is refused by now")
	errRefusedCommand = errors.New("zkserver: the leader does not know such a command: it may be of an earlier version")
)

// conn is one client connection. Its session may outlive it.
//
// Two goroutines serve it. readLoop receives requests: it answers a read at once
// when no request is before it, proposes a write at once when only proposed writes
// are before it, and queues everything else. writeLoop serves the queue, and sends
// replies and events; short replies to reads readLoop sends itself. The apply thread
// answers writes, and may send the answer as well.
type conn struct {
	srv    *Server
	nc     net.Conn
	socket *socket.Conn // nc, if it is TCP without TLS; else nil
	addr   netip.Addr   // the client's, without port
	br     *bufio.Reader
	number uint32         // of all connections of this process; never 0
	origin uint64         // of its commands; they are refused once the member has another one
	log    zerolog.Logger // at most a few lines a second, with the peer

	// granted has the answer to a command of the handshake. Sent to by apply,
	// received by the handshake.
	granted chan grant

	// The session, set by the handshake and not changed afterwards.
	session session.ID
	attach  uint32 // how often it had been attached to; with an older count writes are refused
	timeout time.Duration

	heard     atomic.Int64 // when the last frame came that keeps the session alive, on the server's clock
	progress  atomic.Int64 // when the client last received something
	received  atomic.Int64 // frames
	bytesIn   atomic.Int64 // of frames, with their lengths
	receiving atomic.Int64 // since when a large request is being received, or 0
	waiting   atomic.Int32 // loops that wait for the server: the client may be unable to send

	// notReading is set while the server reads no requests because the client has
	// replies to receive. Its pings are not seen then, so receiving replies counts as
	// a sign of life. At other times it does not: the kernel buffers much for a
	// client that hangs.
	notReading atomic.Bool

	// The fields below are owned by readLoop.
	nextSeq    uint32 // of the next command
	identities []byte // ids as commands have them; replaced, never changed

	// readOnly: the client accepted stale reads from a member without a leader, and
	// its session is not in the log. Set by the handshake, after the session.
	readOnly atomic.Bool

	greeted  atomic.Bool // the handshake is done
	draining atomic.Bool // the server stops: no more requests are read

	done   chan struct{} // closed when closed is set
	cancel func()        // ends what the loops wait for; called when closed is set

	// deadline for the client to receive what is sent. Owned by the goroutine that set
	// writing.
	deadline time.Time

	// mu protects the fields below. It is locked inside replica.mu.
	mu        sync.Mutex
	work      sync.Cond // writeLoop waits for something to do
	room      sync.Cond // readLoop waits while the queue is full
	queue     queue
	view      view      // of the read being served
	ids       []tree.ID // identities; the slice is replaced, never changed
	sent      int64     // frames
	tally     operators.Tally
	writing   bool   // a goroutine is sending
	spare     []byte // for queue.out, when that is being sent
	peak      int    // most bytes sent at once since the last trim
	counted   int    // bytes of output that Server.output includes
	longest   int    // length of the longest path that was watched
	finishing bool   // no more requests: close when all are answered and sent
	closed    bool
	cause     error // why it was closed

	unconfirmed int // requests that wait in Server.syncs; protected by its mu

	touched bool       // in replica.touched; owned by the apply thread
	owned   session.ID // replica.owners has the connection for it; protected by replica.mu
}

func newConn(s *Server, nc net.Conn, addr netip.Addr) *conn {
	nc = socket.Quick(nc)
	c := &conn{
		srv:     s,
		nc:      nc,
		addr:    addr,
		br:      bufio.NewReaderSize(nc, 4<<10),
		log:     s.clients.With().Stringer("peer", nc.RemoteAddr()).Logger(),
		granted: make(chan grant, 1),
		done:    make(chan struct{}),
		cancel:  func() {},
	}
	c.socket, _ = nc.(*socket.Conn)
	c.work.L = &c.mu
	c.room.L = &c.mu
	c.ids = addrIdentity(addr)
	if s.cfg.SkipACL {
		c.ids = append(c.ids, aclSkipped)
	}
	c.identities = command.AppendIdentities(nil, c.ids)
	now := s.clock()
	c.heard.Store(int64(now))
	c.tally = operators.NewTally(now)
	return c
}

// hexID writes a session id as ZooKeeper's tools and logs do.
func hexID(id session.ID) string { return fmt.Sprintf("%#x", uint64(id)) }

// close ends the connection. Only the first cause is kept.
func (c *conn) close(cause error) {
	c.mu.Lock()
	first := c.shut(cause)
	c.mu.Unlock()
	if first && cause != errFinished {
		c.hangUp()
	}
}

// hangUp closes the socket without TLS' closing message, which may wait five seconds
// for the client: the apply thread must not wait.
func (c *conn) hangUp() {
	if secure, ok := c.nc.(*tls.Conn); ok {
		secure.NetConn().Close()
		return
	}
	c.nc.Close()
}

// shut ends the connection, but leaves the socket to the caller. It reports whether
// this is the first cause. c.mu is locked.
func (c *conn) shut(cause error) bool {
	if c.closed {
		return false
	}
	c.closed, c.cause = true, cause
	close(c.done)
	c.cancel()
	c.work.Broadcast()
	c.room.Broadcast()
	return true
}

// totals are those of the connection. c.mu is locked.
func (c *conn) totals() operators.Totals {
	return operators.Totals{Received: c.received.Load(), Sent: c.sent, BytesIn: c.bytesIn.Load(), BytesOut: c.tally.BytesOut}
}
