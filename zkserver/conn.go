package zkserver

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/security/sasl"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/internal/session"
	"github.com/mwqueue/mw/zkserver/internal/watch"
	"github.com/mwqueue/mw/zkserver/operators"
	"github.com/mwqueue/mw/zkserver/tree"
)

// These errors close a connection. Closing a connection does not end its session.
var (
	errClientGone     = errors.New("zkserver: client closed the connection")
	errFinished       = errors.New("zkserver: last reply sent")
	errShuttingDown   = errors.New("zkserver: server is shutting down")
	errMoved          = errors.New("zkserver: session moved to another connection")
	errSessionOver    = errors.New("zkserver: session has ended")
	errSlowReader     = errors.New("zkserver: client does not read its events")
	errRestored       = errors.New("zkserver: state replaced by a snapshot")
	errOrder          = errors.New("zkserver: replies out of order")
	errTooManyWatches = errors.New("zkserver: setWatches exceeds the watch limit")
	errNoLeader       = errors.New("zkserver: no contact with a leader")
	errLeaderBack     = errors.New("zkserver: leaving read-only mode")
	errBadFrame       = errors.New("zkserver: request without header")
	errUntrusted      = errors.New("zkserver: client certificate is no longer trusted")
	errRefusedCommand = errors.New("zkserver: the leader rejected an unknown command; it may run an older version")
)

// A conn is one client connection. Its session may outlive it.
//
// Two goroutines serve a conn. readLoop receives requests. It answers a read immediately if no
// earlier request is pending. It proposes a write immediately if every earlier pending request is a
// write that has already been proposed. It queues all other requests. writeLoop processes the queue
// and sends replies and events.
//
// As a fast path, readLoop sends short replies to reads directly. Replies to writes are appended to
// the output by the apply thread, which may also send them.
type conn struct {
	srv    *Server
	nc     net.Conn
	socket *socket.RawTCPConn // the same as nc for plain TCP; otherwise nil
	addr   netip.Addr         // the client's IP address
	br     *bufio.Reader
	number uint32         // unique among this process's connections; never 0
	origin uint64         // tags this connection's commands; see replica.origin
	opened time.Duration  // server clock time when the connection was accepted
	log    zerolog.Logger // rate-limited, with a peer field

	// handshakeDone passes the result of the command that creates or attaches the session from the
	// apply thread to [conn.handshake].
	handshakeDone chan handshakeResult

	// The handshake sets these fields, and they do not change afterwards.
	session session.ID
	attach  uint32 // the session's attach counter when this connection took it over; stale values make writes fail
	timeout time.Duration

	lastActive atomic.Int64 // server clock time of the last frame that keeps the session alive
	progress   atomic.Int64 // server clock time when the client last accepted output
	received   atomic.Int64 // number of frames received
	bytesIn    atomic.Int64 // bytes received, including length prefixes
	receiving  atomic.Int64 // server clock time when the current large request began, or 0
	waiting    atomic.Int32 // how many of readLoop and writeLoop are blocked on the server; see conn.activeAt

	// notReading is set while the server has stopped reading requests because the client has unread
	// replies. The server cannot see pings in this state, so it treats any output that the client
	// accepts as a heartbeat. In other states, accepted output is not a heartbeat, because the
	// kernel buffers a lot of output even for a hung client.
	notReading atomic.Bool

	// The fields below are owned by readLoop.
	nextSeq    uint32 // sequence number of the next command
	identities []byte // the ids field, encoded for commands; replaced, never modified in place

	saslExchange *sasl.DigestExchange // nil until the first SASL request; owned by readLoop

	// readOnly is set if the client connected in read-only mode. Its session is then local to this
	// member and not replicated. The handshake sets this flag after it has set the session fields.
	readOnly atomic.Bool

	established atomic.Bool // the handshake has completed
	draining    atomic.Bool // the server is shutting down and reads no more requests

	done   chan struct{} // closed when the closed field is set
	cancel func()        // unblocks readLoop and writeLoop; called when the closed field is set

	// deadline is the socket's write deadline. It is owned by the goroutine that set the writing
	// field.
	deadline time.Time

	// mu protects the fields below. Lock order: replica.mu, then mu.
	mu         sync.Mutex
	workReady  sync.Cond // wakes writeLoop
	queueSpace sync.Cond // wakes readLoop, which waits while the queue is full
	queue      queue
	view       view      // state of the read being served
	ids        []tree.ID // identities; replaced, never modified in place
	sent       int64     // number of frames sent
	tally      operators.Tally
	writing    bool   // a goroutine is writing to the socket
	spare      []byte // replaces queue.out while that buffer is being sent
	peak       int    // size of the largest socket write since the last call of trimBuffers
	counted    int    // this connection's share of Server.output, in bytes
	watchPeak  int64  // the most memory that the connection's watches have used
	finishing  bool   // close the connection once all pending replies are sent
	closed     bool
	cause      error // why the connection was closed

	refusalsLogged atomic.Uint32 // bit set of the limits whose first refusal has been logged
	refusalsToLog  atomic.Uint32 // bit set of the limits that have refused a request

	unconfirmed int // number of requests waiting in Server.syncs; protected by syncBatcher.mu

	dirty bool       // the connection is in replica.dirty; owned by the apply thread
	owned session.ID // this connection's key in replica.owners; protected by replica.mu
}

func newConn(s *Server, nc net.Conn, addr netip.Addr) *conn {
	nc = socket.WrapTCP(nc)
	c := &conn{
		srv:           s,
		nc:            nc,
		addr:          addr,
		br:            bufio.NewReaderSize(nc, 4<<10),
		log:           s.connLog.With().Stringer("peer", nc.RemoteAddr()).Logger(),
		handshakeDone: make(chan handshakeResult, 1),
		done:          make(chan struct{}),
		cancel:        func() {},
	}
	c.socket, _ = nc.(*socket.RawTCPConn)
	c.workReady.L = &c.mu
	c.queueSpace.L = &c.mu
	c.ids = addrIdentity(addr)
	if s.cfg.SkipACL {
		c.ids = append(c.ids, aclSkipped)
	}
	c.identities = command.AppendIdentities(nil, c.ids)
	now := s.clock()
	c.opened = now
	c.lastActive.Store(int64(now))
	c.tally = operators.NewTally(now)
	return c
}

// hexID formats a session ID as ZooKeeper's tools and logs do.
func hexID(id session.ID) string { return fmt.Sprintf("%#x", uint64(id)) }

// close closes the connection. Only the first call's cause is recorded.
func (c *conn) close(cause error) {
	c.mu.Lock()
	first := c.markClosed(cause)
	c.mu.Unlock()
	if first && cause != errFinished {
		c.closeSocket()
	}
}

// closeSocket closes the socket without sending a TLS close_notify alert. The alert can block for
// five seconds, and the apply thread must not block.
func (c *conn) closeSocket() {
	if secure, ok := c.nc.(*tls.Conn); ok {
		secure.NetConn().Close()
		return
	}
	c.nc.Close()
}

// markClosed marks the connection as closed and wakes its goroutines, but does not close the
// socket. It reports whether the connection was open. c.mu must be held.
func (c *conn) markClosed(cause error) bool {
	if c.closed {
		return false
	}
	c.closed, c.cause = true, cause
	close(c.done)
	c.cancel()
	c.workReady.Broadcast()
	c.queueSpace.Broadcast()
	return true
}

// totals returns the connection's traffic counters. c.mu must be held.
func (c *conn) totals() operators.Totals {
	return operators.Totals{Received: c.received.Load(), Sent: c.sent, BytesIn: c.bytesIn.Load(), BytesOut: c.tally.BytesOut}
}

// run serves the connection until either end closes it or ctx ends.
func (c *conn) run(ctx context.Context) {
	inner, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	c.cancel = cancel
	defer context.AfterFunc(ctx, c.drain)()
	defer c.nc.Close()
	c.srv.replica.addConn(c)
	defer c.srv.replica.removeConn(c)

	err := c.handshake(inner)
	if err != nil {
		if errors.Is(err, os.ErrDeadlineExceeded) {
			c.srv.stats.Sessionless.Add(1)
		}
		if errors.Is(err, errSessionRefused) { // the client may have sent requests after its handshake
			c.close(errFinished)
			c.linger()
		}
		c.close(err)
		c.logDrop(err)
		c.log.Debug().Err(err).Msg("connection refused")
		return
	}
	c.established.Store(true)
	c.log.Debug().Str("session", hexID(c.session)).Msg("connection open")

	var loops sync.WaitGroup
	loops.Go(func() { c.close(c.writeLoop(inner)) })
	if err := c.readLoop(inner); err != nil {
		c.close(err)
	}
	loops.Wait()
	c.linger()
	c.logDrop(c.cause)
	c.log.Debug().Err(c.cause).Str("session", hexID(c.session)).Msg("connection closed")
}

// drain closes the connection gracefully at shutdown. It stops reading, and allows drainTimeout for
// pending requests to be answered. If no request is pending, it first waits briefly for a request
// that may be in transit. As a result, a synchronous client gets its reply, and moves to another
// member before it sends the next request.
func (c *conn) drain() {
	c.mu.Lock()
	read := time.Unix(1, 0)
	if c.queue.len() == 0 {
		read = time.Now().Add(lastRequestGrace)
	}
	c.mu.Unlock()
	c.draining.Store(true)
	if !c.established.Load() || c.nc.SetReadDeadline(read) != nil { // the deadline wakes readLoop
		c.close(errShuttingDown)
		return
	}
	limit := time.NewTimer(drainTimeout)
	defer limit.Stop()
	select {
	case <-c.done:
	case <-limit.C:
	case <-c.srv.nodeEnded: // pending requests can never be answered
	}
	c.close(errShuttingDown)
}

// linger half-closes the connection and discards input, so that the client can read the last reply.
// Closing a socket with unread input sends a TCP reset, which can destroy data in transit.
func (c *conn) linger() {
	half, ok := c.nc.(interface{ CloseWrite() error })
	if !ok || c.cause != errFinished || half.CloseWrite() != nil {
		return
	}
	c.nc.SetReadDeadline(time.Now().Add(lingerTimeout))
	io.CopyN(io.Discard, c.nc, int64(c.srv.cfg.MaxFrame))
}

// The replica tracks this member's connections, because the apply thread sends them replies and
// events.

// addConn assigns a number to a connection and registers it.
func (r *replica) addConn(c *conn) { r.connChanges.do(&r.mu, func() { r.addConnLocked(c) }) }

func (r *replica) addConnLocked(c *conn) {
	for c.number == 0 || r.conns[c.number] != nil {
		r.lastNumber++
		c.number = r.lastNumber
	}
	c.origin = r.origin
	r.conns[c.number] = c
}

// removeConn unregisters a connection that has stopped reading. Its session stays alive, and the
// session timeout counts from the last frame received.
func (r *replica) removeConn(c *conn) { r.connChanges.do(&r.mu, func() { r.removeConnLocked(c) }) }

func (r *replica) removeConnLocked(c *conn) {
	delete(r.conns, c.number)
	r.watches.RemoveConn(watch.Conn(c.number))
	r.awaits.RemoveConn(c.number)
	c.mu.Lock()
	c.srv.stats.ConnClosed(c.totals(), &c.tally)
	r.pendingBytes.Add(-int64(c.queue.bytes))
	c.srv.output.Add(-int64(c.counted))
	c.counted = 0
	c.mu.Unlock()
	if r.owners[c.owned] == c {
		delete(r.owners, c.owned)
		r.live.Disconnected(c.owned, c.srv.clockAt(time.Duration(c.lastActive.Load())))
	}
}

// connections lists the open connections.
func (r *replica) connections() []*conn {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.Collect(maps.Values(r.conns))
}

func (r *replica) lastZxid() int64 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.zxid
}

func (r *replica) hasSecret() bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.secretSet
}

// sessionCount returns the total number of sessions, and the number of sessions created from addr.
func (r *replica) sessionCount(addr netip.Addr) (all, here int) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.sessions.Len(), r.createdBy[addr]
}

// sessionCreated records the address that created a session. sessionEnded removes the record.
func (r *replica) sessionCreated(id session.ID, from netip.Addr) {
	r.createdFrom[id] = from
	r.createdBy[from]++
}

func (r *replica) sessionEnded(id session.ID) {
	from, ok := r.createdFrom[id]
	if !ok {
		return // created before this process started, or through another member
	}
	delete(r.createdFrom, id)
	if r.createdBy[from]--; r.createdBy[from] == 0 {
		delete(r.createdBy, from)
	}
}

// password derives the password for a session ID. The session need not exist.
func (r *replica) password(id session.ID) []byte {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.sessions.Password(id)
}

// session looks up a session.
func (r *replica) session(id session.ID) (session.Session, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.sessions.Get(id)
}
