package zkconn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/zkserver/wire"
)

const (
	maxDialTime         = 2 * time.Second
	minHandshakeTimeout = 300 * time.Millisecond
	maxHandshakeTimeout = time.Second     // upper bound of the initial timeout with several servers
	oneHandshakeTimeout = 2 * time.Second // initial timeout with a single server

	// minRedial and maxRedial bound the backoff that follows each unsuccessful pass over all
	// servers.
	minRedial = 20 * time.Millisecond
	maxRedial = 250 * time.Millisecond

	// startupGrace is how long a new client dials without a warning, because a server that was started
	// together with the client needs a moment before it accepts sessions.
	startupGrace = 3 * time.Second

	// CloseTimeout bounds how long [Dialer.Close] tries to reach a server.
	CloseTimeout = 900 * time.Millisecond

	// closeDelay is the time that zk.Conn.Close needs to reach the point where it waits for the
	// client library's last dial.
	closeDelay = 2 * time.Millisecond
)

// errSessionOver is the result of every dial after the session has ended.
var errSessionOver = errors.New("session is over")

var errShortConnection = errors.New("the connection ended soon after its handshake")

// Config lists a session's servers and describes how to connect to them. All fields except Log,
// CurrentServers, Deadline, Auth and OnRefused are required.
type Config struct {
	Servers []string      // "host:port"; tried in random order
	Timeout time.Duration // the requested session timeout
	Dial    func(ctx context.Context, network, addr string) (net.Conn, error)
	Log     zerolog.Logger

	// CurrentServers is called before each dial. A result that is not empty replaces Servers.
	CurrentServers func() []string

	// Deadline is when the caller stops waiting for the first connection. It limits the backoff.
	Deadline time.Time

	// Auth returns the credentials that each connection sends. An empty scheme means no
	// credentials. Auth may be nil.
	Auth func() (scheme, secret string)

	// OnHandshake is called when a server replies to the handshake, before the library processes
	// the reply.
	OnHandshake func(Handshake)

	// OnRefused is called if no server has granted the first session, and one has refused this process's account.
	OnRefused func(error)
}

// A Dialer opens the connections of one session, one at a time, and can permanently disconnect the
// session. It implements the library's zk.Dialer and zk.HostProvider.
type Dialer struct {
	cfg     Config
	servers atomic.Pointer[[]string] // in the order of the dials; replaced only by Next

	ctx  context.Context // cancelled when the session ends; interrupts dials and backoff
	stop context.CancelFunc

	created time.Time

	lastDial chan struct{} // closed when the library has begun its last dial
	closing  chan struct{} // closed by Close, just before it closes the library

	watches *watchSet    // the session's active watches
	seen    atomic.Int64 // the last zxid that the session has seen
	xids    atomic.Int32 // the session's xid counter

	mu        sync.Mutex // protects the fields below
	next      int        // round-robin position in servers
	failed    int        // dials since the last stable connection
	hungUp    int        // consecutive handshakes in which the server closed the connection
	timeouts  int        // dials and handshakes that timed out since the last stable connection
	connected time.Time  // when the last handshake completed; reset by each dial
	current   *conn      // the latest connection, perhaps closed; may be nil
	closed    bool       // the library is closed and has returned from its last dial
	lastErr   error      // error of the last failed dial or handshake
	refusal   error      // the last error for which socket.IsRefusal is true

	warned          bool      // the current outage has been logged
	hadSession      bool      // a handshake has succeeded
	overloadedSince time.Time // the first of the consecutive timeouts and closed handshakes; may be zero
}

// New returns the dialer for one session.
func New(cfg Config) *Dialer {
	d := &Dialer{cfg: cfg, created: time.Now(), lastDial: make(chan struct{}), closing: make(chan struct{}), watches: newWatchSet()}
	d.ctx, d.stop = context.WithCancel(context.Background())
	d.setServers(cfg.Servers)
	return d
}

// setServers replaces the list of servers, unless the new list is empty or has the same servers.
func (d *Dialer) setServers(servers []string) {
	servers = slices.Sorted(slices.Values(servers))
	if old := d.servers.Load(); old != nil && (len(servers) == 0 || slices.Equal(servers, slices.Sorted(slices.Values(*old)))) {
		return
	}
	rand.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
	d.servers.Store(&servers)
}

// Init implements zk.HostProvider. It does nothing, because the servers come from [Config].
func (d *Dialer) Init([]string) error { return nil }

// Len implements zk.HostProvider.
func (d *Dialer) Len() int { return len(*d.servers.Load()) }

// Next implements zk.HostProvider. A true second result makes the library fail its queued requests
// and check whether it was closed. Next returns true only after the session has ended; see
// awaitClose.
func (d *Dialer) Next() (string, bool) {
	if d.cfg.CurrentServers != nil {
		d.setServers(d.cfg.CurrentServers())
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	server := (*d.servers.Load())[d.next%d.Len()]
	d.next++
	return server, d.closed
}

// Connected implements zk.HostProvider. The library calls it after a successful handshake.
func (d *Dialer) Connected() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.connected, d.hadSession = time.Now(), true
}

// Dial implements zk.Dialer. The library calls it from one goroutine.
func (d *Dialer) Dial(network, addr string, _ time.Duration) (net.Conn, error) {
	if err := d.backoff(); err != nil {
		d.awaitClose()
		return nil, err
	}
	dialTimeout, handshakeTimeout := d.nextTimeouts()
	ctx, cancel := context.WithTimeout(d.ctx, dialTimeout)
	defer cancel()
	nc, err := d.cfg.Dial(ctx, network, addr)
	return d.dialed(addr, nc, handshakeTimeout, err)
}

// backoff waits before a dial. The delay grows each time all servers have been tried without
// success. The first pass over the servers after a stable connection has no delay.
func (d *Dialer) backoff() error {
	servers := d.Len()
	d.mu.Lock()
	lastErr := d.lastErr
	if !d.connected.IsZero() {
		lastErr = errShortConnection
		if time.Since(d.connected) > d.cfg.Timeout/6 {
			d.failed, d.timeouts, d.warned = 0, 0, false
		}
	}
	d.connected = time.Time{}
	round, first := d.failed/servers, d.failed%servers == 0
	d.failed++
	least := d.overloadDelayLocked()
	isStarting := !d.hadSession && time.Since(d.created) < startupGrace
	warn := round > 0 && first && !isStarting && !d.warned
	d.warned = d.warned || warn
	refusal := d.refusal
	isRefused := refusal != nil && first && !d.hadSession
	d.mu.Unlock()

	if isRefused && d.cfg.OnRefused != nil {
		d.cfg.OnRefused(refusal)
	}
	if d.Killed() {
		return errSessionOver
	}
	if round == 0 || !first {
		return nil
	}
	if warn {
		d.cfg.Log.Warn().Err(lastErr).Msg("no server reached, still trying")
	}
	wait := max(least, min(minRedial<<min(round-1, 10), maxRedial))
	if async.Sleep(d.ctx, wait/2+rand.N(wait+1)) != nil {
		return errSessionOver
	}
	return nil
}

// overloadDelayLocked returns the minimum backoff of a client that has no session yet, while the servers time
// out or close its connections. Thousands of such clients would otherwise keep the servers too busy to answer
// the clients that have sessions. The delay grows with the duration of the overload, and leaves time for
// further attempts before the deadline.
func (d *Dialer) overloadDelayLocked() time.Duration {
	if d.hadSession || d.overloadedSince.IsZero() {
		return 0
	}
	delay := min(time.Since(d.overloadedSince)/4, d.cfg.Timeout/8)
	if !d.cfg.Deadline.IsZero() {
		delay = min(delay, time.Until(d.cfg.Deadline)/4)
	}
	return delay
}

// nextTimeouts returns how long the next server may take to accept the connection, and to reply to
// the handshake.
//
// The handshake timeout starts short, so that a hung server leaves time for another attempt. The session's
// lease is only 0.6 of the session timeout, and part of the lease has already passed. The timeout
// is short even with a single server, because Apache ZooKeeper never replies on some connections
// that it accepts during start-up.
//
// During an election or under load, all servers are slow. The timeout therefore doubles after each
// pass over the servers in which an attempt timed out.
//
// For a new client of a single server, the timeout quadruples, and also applies to the dial. Giving up
// cannot reach a faster server: it wastes the attempt and puts the client at the back of the queue. Thousands
// of clients that do so keep the server overloaded. A client with a session needs more attempts within its lease.
func (d *Dialer) nextTimeouts() (dial, handshake time.Duration) {
	first := max(min(d.cfg.Timeout/8, maxHandshakeTimeout), minHandshakeTimeout)
	if d.Len() == 1 {
		first = oneHandshakeTimeout
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	round := max(0, d.failed-1) / d.Len()
	doublings, isPatient := min(round, d.timeouts, 10), d.Len() == 1 && !d.hadSession
	if isPatient {
		doublings *= 2
	}
	handshake = min(first<<doublings, readTimeout(d.cfg.Timeout))
	if dial = min(d.cfg.Timeout/4, handshake); !isPatient {
		dial = min(dial, maxDialTime)
	}
	return dial, handshake
}

// dialed records the result of a dial and wraps the connection.
func (d *Dialer) dialed(addr string, nc net.Conn, handshakeTimeout time.Duration, err error) (net.Conn, error) {
	var scheme, secret string
	if err == nil && d.cfg.Auth != nil {
		scheme, secret = d.cfg.Auth()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current != nil {
		_ = d.current.Close() // the client library leaves the old connection open after a session expiry
		d.current = nil
	}
	if err != nil {
		d.failLocked(err)
		d.cfg.Log.Debug().Str("addr", addr).Err(err).Msg("server not reached")
		return nil, err
	}
	if d.Killed() {
		_ = nc.Close()
		return nil, errSessionOver
	}
	d.current = newConn(nc, handshakeTimeout, func(h Handshake, err error) { d.handshakeDone(addr, h, explain(nc, err)) })
	d.current.watches, d.current.seen, d.current.xids = d.watches, &d.seen, &d.xids
	if scheme != "" {
		d.current.auth = authRequest(scheme, secret)
	}
	// If every server has closed the connection during its handshake, the next handshake only checks
	// whether the session exists.
	d.current.checkOnly = d.hungUp%(d.Len()+1) == d.Len()
	return d.current, nil
}

// handshakeDone is called when the handshake with the server at addr has succeeded or failed.
//
// A server closes the connection if the session has seen a later zxid than the server has. If all
// servers do so, the service may have lost its data and would never accept the session again. The
// next handshake therefore only checks whether the session exists. If it does not, the session ends
// immediately instead of when its lease expires.
func (d *Dialer) handshakeDone(addr string, h Handshake, err error) {
	d.mu.Lock()
	if isHangUp(err) {
		d.hungUp++
	} else {
		d.hungUp = 0
	}
	if err != nil {
		d.failLocked(withAddr(addr, err))
	}
	d.mu.Unlock()
	if err == nil {
		d.cfg.OnHandshake(h)
		return
	}
	d.cfg.Log.Debug().Str("addr", addr).Err(err).Msg("handshake refused")
}

// withAddr adds the server's address to err, unless err already contains it.
func withAddr(addr string, err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Addr != nil && op.Addr.String() == addr {
		return err
	}
	return fmt.Errorf("%s: %w", addr, err)
}

// explain adds the likely causes to an EOF during the handshake.
func explain(nc net.Conn, err error) error {
	if !errors.Is(err, io.EOF) {
		return err
	}
	if _, plain := nc.(*net.TCPConn); plain {
		return fmt.Errorf("server is not ready, is at its connection limit (maxClientCnxns), or requires an access file: %w", err)
	}
	return fmt.Errorf("server is not ready, or is at its connection limit (maxClientCnxns): %w", err)
}

// failLocked records the error of a dial or handshake.
func (d *Dialer) failLocked(err error) {
	if d.lastErr = err; isTimeout(err) {
		d.timeouts++
	}
	if socket.IsRefusal(err) {
		d.refusal = err
	}
	if !isTimeout(err) && !isHangUp(err) {
		d.overloadedSince = time.Time{}
	} else if d.overloadedSince.IsZero() {
		d.overloadedSince = time.Now()
	}
}

func isHangUp(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) }

func isTimeout(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}

// Err returns the error of the last failed dial or handshake.
func (d *Dialer) Err() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lastErr
}

// Send sends the requests of a call and never retries them. It returns false, and sends nothing, if
// there is no connection. For awaits, see [Dialer.KeepsAwaits].
func (d *Dialer) Send(call *Call) bool {
	c := d.latest()
	return c != nil && c.call(call)
}

// latest returns the latest connection, perhaps closed, or nil.
func (d *Dialer) latest() *conn {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.current
}

// MayWatch reports whether a watch on path fits within the session's watch limit.
func (d *Dialer) MayWatch(path string) bool { return d.watches.fits(path) }

// ReserveWatch raises the session's watch limit by n watches on path. A negative n undoes that.
func (d *Dialer) ReserveWatch(path string, n int) { d.watches.reserve(path, n) }

// OnFire calls f when the watch fires or is removed, or immediately if that has already happened. f
// must not block, because it runs on the goroutine that reads the connection.
func (d *Dialer) OnFire(w *Watch, f func()) { d.watches.onFire(w, f) }

// Forget removes the data or creation watch on a znode, without waiting for the reply. It may be
// called before the request that sets the watch has been answered.
func (d *Dialer) Forget(path string) {
	call := NewCall(1)
	call.Forget(path)
	if !d.Send(call) {
		d.watches.forget(path) // so that the watch is not restored after a reconnect
	}
}

// Watches returns the number of active watches.
func (d *Dialer) Watches() int { return d.watches.count() }

// Disconnect closes the connection, so that the library connects to the next server.
func (d *Dialer) Disconnect() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current != nil {
		_ = d.current.Close()
	}
}

// Kill closes the connection and permanently stops dialing. Nothing more is sent for the session.
func (d *Dialer) Kill() {
	d.stop()
	d.Disconnect()
}

// Killed reports whether Kill was called.
func (d *Dialer) Killed() bool { return d.ctx.Err() != nil }

// Close closes the library's Conn, which sends a close request unless the dialer was killed. It
// must be called exactly once, and takes at most two seconds.
func (d *Dialer) Close(library *zk.Conn) {
	if d.Killed() {
		limit := time.NewTimer(CloseTimeout)
		defer limit.Stop()
		select {
		case <-d.lastDial:
		case <-limit.C: // Config.Dial is ignoring its context
		}
	} else {
		limit := time.AfterFunc(CloseTimeout, d.Kill)
		defer limit.Stop()
	}
	close(d.closing)
	library.Close()
}

// awaitClose blocks a dial that the client library starts after the session has ended, until
// [Dialer.Close] is closing the library.
//
// This avoids a delay of one second. When the library is closed, it queues a close request that is
// never sent, and waits one second for the reply. If a dial returns during that wait, the library
// fails the request immediately.
func (d *Dialer) awaitClose() {
	select {
	case <-d.lastDial:
		return
	default:
	}
	close(d.lastDial)
	<-d.closing
	time.Sleep(closeDelay)
	d.mu.Lock()
	d.closed = true
	d.mu.Unlock()
}

// Confirmed reports whether the server acknowledged the close request. Call it only after Close. It
// relies on the client library leaving the connection intact only if the request was acknowledged.
func (d *Dialer) Confirmed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.current != nil && !d.current.broken.Load()
}

// RemoteAddr returns the server address of the latest connection, or nil if there is none.
func (d *Dialer) RemoteAddr() net.Addr { return d.addr(net.Conn.RemoteAddr) }

// LocalAddr returns the local address of the latest connection, or nil if there is none.
func (d *Dialer) LocalAddr() net.Addr { return d.addr(net.Conn.LocalAddr) }

func (d *Dialer) addr(of func(net.Conn) net.Addr) net.Addr {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current == nil {
		return nil
	}
	return of(d.current)
}

// Leave sends a close request, closes the connection and stops dialing, without waiting for the
// reply. It returns false, and does nothing, if the request cannot be written immediately, for
// example because there is no connection or the connection uses TLS.
func (d *Dialer) Leave() bool {
	c := d.latest()
	if c == nil || !c.leave(d.stop) {
		return false
	}
	d.Disconnect()
	return true
}

// leave sends a close request after all queued requests. It first calls the stop function, which
// must end dialing. Otherwise the client library would reconnect when the server closes the
// connection in response.
func (c *conn) leave(stop func()) bool {
	c.out.mu.Lock()
	if !c.ready || c.out.broken || c.out.writing || c.out.socket == nil {
		c.out.mu.Unlock()
		return false
	}
	frame, at := wire.BeginFrame(nil)
	frame = (&wire.RequestHeader{Xid: c.nextXid(), Op: wire.OpCloseSession}).Append(frame)
	c.out.addLocked(wire.EndFrame(frame, at))
	c.out.mu.Unlock()
	stop()
	c.out.flush()
	return true
}
