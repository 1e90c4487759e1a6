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
)

const (
	maxDialTime         = 2 * time.Second
	minHandshakeTimeout = 300 * time.Millisecond
	maxHandshakeTimeout = time.Second     // at first, with several servers
	oneHandshakeTimeout = 2 * time.Second // at first, with one

	// Pauses before each further round of servers that failed.
	minRedial = 20 * time.Millisecond
	maxRedial = 250 * time.Millisecond

	// CloseTimeout bounds how long [Dialer.Close] tries to reach a server.
	CloseTimeout = 900 * time.Millisecond

	// The library needs this long from zk.Conn.Close to the point where it waits
	// for its last dial.
	closeDelay = 2 * time.Millisecond
)

// errSessionOver is what the library gets for every dial after the session's end.
var errSessionOver = errors.New("session is over")

var errShortConnection = errors.New("the connection ended soon after its handshake")

// Config says which servers a session has and how to reach them. All fields but Log
// and Auth are required.
type Config struct {
	Servers []string      // "host:port"; tried in an order of their own
	Timeout time.Duration // of the session, as asked for
	Dial    func(ctx context.Context, network, addr string) (net.Conn, error)
	Log     zerolog.Logger

	// Auth returns the scheme and the secret of an identity that each connection proves, or
	// "". It may be nil.
	Auth func() (scheme, secret string)

	// OnHandshake is called when a server has answered the handshake, before the
	// library acts on it.
	OnHandshake func(Handshake)
}

// A Dialer opens the connections of one session, one at a time, and can cut the
// session off for ever. It is the library's zk.Dialer and its zk.HostProvider.
type Dialer struct {
	cfg Config

	ctx  context.Context // ends with the session; bounds dials and pauses
	stop context.CancelFunc

	lastDial chan struct{} // closed when the library has begun its last dial
	closing  chan struct{} // closed by Close, just before it closes the library

	watches *watches     // that the service keeps for the session
	seen    atomic.Int64 // the newest zxid that a server has shown to the session
	xids    atomic.Int32 // counts its calls

	mu        sync.Mutex // protects the fields below
	next      int        // counts through cfg.Servers
	failed    int        // dials since the last connection that lasted
	hungUp    int        // handshakes in a row in which the server hung up
	silent    int        // dials and handshakes without an answer since the last connection that lasted
	connected time.Time  // when the last handshake was complete; zero after a dial
	current   *conn      // the latest connection, perhaps closed; may be nil
	closed    bool       // the library is closed and out of its last dial
	lastErr   error      // of the last dial or handshake that failed
}

// New makes the dialer of one session.
func New(cfg Config) *Dialer {
	cfg.Servers = slices.Clone(cfg.Servers)
	rand.Shuffle(len(cfg.Servers), func(i, j int) { cfg.Servers[i], cfg.Servers[j] = cfg.Servers[j], cfg.Servers[i] })
	d := &Dialer{cfg: cfg, lastDial: make(chan struct{}), closing: make(chan struct{}), watches: newWatches()}
	d.ctx, d.stop = context.WithCancel(context.Background())
	return d
}

// Init is part of zk.HostProvider. The dialer knows its servers.
func (d *Dialer) Init([]string) error { return nil }

// Len is part of zk.HostProvider.
func (d *Dialer) Len() int { return len(d.cfg.Servers) }

// Next is part of zk.HostProvider. When its second result is true, the library fails
// its queued requests and checks whether it was closed. That is right only when the
// session is over; see awaitClose.
func (d *Dialer) Next() (string, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	server := d.cfg.Servers[d.next%len(d.cfg.Servers)]
	d.next++
	return server, d.closed
}

// Connected is part of zk.HostProvider: the handshake is complete.
func (d *Dialer) Connected() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.connected = time.Now()
}

// Dial is the zk.Dialer. The library calls it from one goroutine.
func (d *Dialer) Dial(network, addr string, _ time.Duration) (net.Conn, error) {
	if err := d.pause(); err != nil {
		d.awaitClose()
		return nil, err
	}
	handshakeTimeout := d.handshakeTimeout()
	ctx, cancel := context.WithTimeout(d.ctx, min(d.cfg.Timeout/4, maxDialTime, handshakeTimeout))
	defer cancel()
	nc, err := d.cfg.Dial(ctx, network, addr)
	return d.dialed(addr, nc, handshakeTimeout, err)
}

// pause waits before a dial, longer after each round of servers that failed. The
// first dial after a connection that lasted does not wait.
func (d *Dialer) pause() error {
	servers := len(d.cfg.Servers)
	d.mu.Lock()
	lastErr := d.lastErr
	if !d.connected.IsZero() {
		lastErr = errShortConnection
		if time.Since(d.connected) > d.cfg.Timeout/6 {
			d.failed, d.silent = 0, 0
		}
	}
	d.connected = time.Time{}
	round, first := d.failed/servers, d.failed%servers == 0
	d.failed++
	d.mu.Unlock()

	if d.Killed() {
		return errSessionOver
	}
	if round == 0 || !first {
		return nil
	}
	if round == 1 {
		d.cfg.Log.Warn().Err(lastErr).Msg("no server reached, still trying")
	}
	wait := min(minRedial<<min(round-1, 10), maxRedial)
	timer := time.NewTimer(wait/2 + rand.N(wait+1))
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-d.ctx.Done():
		return errSessionOver
	}
}

// handshakeTimeout is how long the next server may take to answer the handshake.
//
// It is short at first: a server that hangs must be left while there is time for another try,
// since the session gives up 0.6 of its timeout after the last answer, and the silence before
// that has taken a part of them. One that is alone must be left, too: Apache's never answers
// some of the connections that it gets while it starts. But in an election or under load all
// servers are slow, so the time doubles with each round in which one did not answer.
func (d *Dialer) handshakeTimeout() time.Duration {
	first := max(min(d.cfg.Timeout/8, maxHandshakeTimeout), minHandshakeTimeout)
	if len(d.cfg.Servers) == 1 {
		first = oneHandshakeTimeout
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	round := max(0, d.failed-1) / len(d.cfg.Servers)
	return min(first<<min(round, d.silent, 10), readTimeout(d.cfg.Timeout))
}

// dialed records the outcome of a dial and wraps the connection.
func (d *Dialer) dialed(addr string, nc net.Conn, handshakeTimeout time.Duration, err error) (net.Conn, error) {
	var scheme, secret string
	if err == nil && d.cfg.Auth != nil {
		scheme, secret = d.cfg.Auth()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current != nil {
		_ = d.current.Close() // the library leaves it open after an expiry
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
		d.current.proof = proofOf(scheme, secret)
	}
	d.current.askOnly = d.hungUp%(len(d.cfg.Servers)+1) == len(d.cfg.Servers) // after a round of all
	return d.current, nil
}

// handshakeDone is called when the handshake with the server at addr has ended.
//
// A server hangs up on a session that has seen more than it has itself. If all do, the
// service may have lost its data, and will never take the session back. So then one is asked
// whether it knows the session at all: if not, the session is over now, not at the end of its
// lease.
func (d *Dialer) handshakeDone(addr string, h Handshake, err error) {
	d.mu.Lock()
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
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

// withAddr makes err name the server, once.
func withAddr(addr string, err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Addr != nil && op.Addr.String() == addr {
		return err
	}
	return fmt.Errorf("%s: %w", addr, err)
}

// explain says what it may mean that a server hangs up on us.
func explain(nc net.Conn, err error) error {
	if !errors.Is(err, io.EOF) {
		return err
	}
	if _, plain := nc.(*net.TCPConn); plain {
		return fmt.Errorf("it is not ready, or wants an access file: %w", err)
	}
	return fmt.Errorf("it is not ready: %w", err)
}

// failLocked notes why a server was not reached.
func (d *Dialer) failLocked(err error) {
	d.lastErr = err
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		d.silent++
	}
}

// Err says why the last server was not reached.
func (d *Dialer) Err() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lastErr
}

// Send sends the requests of a call, once. It returns false, and sends nothing, if there is no connection. For
// a call that waits at the server, see [Dialer.KeepsAwaits].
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

// MayWatch reports whether the session may have another watch, on that path.
func (d *Dialer) MayWatch(path string) bool { return d.watches.room(path) }

// Forget takes back the watch for the next change of a znode, or for its creation, without waiting for that. It
// is for who has asked for the watch, even if there was no answer yet.
func (d *Dialer) Forget(path string) {
	call := NewCall(1)
	call.Forget(path)
	if !d.Send(call) {
		d.watches.forget(path) // so that it is not renewed
	}
}

// Watches returns how many watches the service keeps for the session.
func (d *Dialer) Watches() int { return d.watches.count() }

// Disconnect closes the connection, so that the library goes on to the next server.
func (d *Dialer) Disconnect() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current != nil {
		_ = d.current.Close()
	}
}

// Kill ends the connection and all dialing: nothing more is sent for the session.
func (d *Dialer) Kill() {
	d.stop()
	d.Disconnect()
}

// Killed reports whether Kill was called.
func (d *Dialer) Killed() bool { return d.ctx.Err() != nil }

// Close closes the library's Conn, which asks the server to end the session unless
// the dialer was killed. It must be called once, and takes two seconds at most.
func (d *Dialer) Close(library *zk.Conn) {
	if d.Killed() {
		limit := time.NewTimer(CloseTimeout)
		defer limit.Stop()
		select {
		case <-d.lastDial:
		case <-limit.C: // Config.Dial ignores the end of its context
		}
	} else {
		limit := time.AfterFunc(CloseTimeout, d.Kill)
		defer limit.Stop()
	}
	close(d.closing)
	library.Close()
}

// awaitClose holds the library in its first dial after the session's end until Close
// is closing it. For closing, the library queues a request, which nobody will send,
// and waits a whole second for its answer; but if it comes out of a dial during that
// time, it fails what is queued at once.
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

// Confirmed reports whether the library, once closed, has left an intact connection:
// it does so when the server has answered that the session is closed.
func (d *Dialer) Confirmed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.current != nil && !d.current.broken.Load()
}

// RemoteAddr returns the address of the server of the latest connection, nil before the
// first.
func (d *Dialer) RemoteAddr() net.Addr { return d.addr(net.Conn.RemoteAddr) }

// LocalAddr returns our own address of the latest connection, nil before the first.
func (d *Dialer) LocalAddr() net.Addr { return d.addr(net.Conn.LocalAddr) }

func (d *Dialer) addr(of func(net.Conn) net.Addr) net.Addr {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current == nil {
		return nil
	}
	return of(d.current)
}
