package coordinator

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator/internal/zkconn"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/socket"
)

// A transport carries the requests of one session across reconnects. It limits the requests in flight, renews the
// lease, and ends the session when the lease expires.
type transport struct {
	log    zerolog.Logger
	dialer *zkconn.Dialer
	lib    *zk.Conn // the client library's connection
	life   *lifetime
	conns  *connTracker
	lease  *sessionLease

	inFlight chan struct{} // semaphore with one token per outstanding request

	done chan struct{} // closed by shutdown after all goroutines have exited
	// confirmed is true if the server acknowledged the close. It is set before the done channel is
	// closed.
	confirmed bool
}

// openTransport connects to a server and starts renewing the lease. If it fails, it leaves no goroutines behind.
func openTransport(ctx context.Context, cfg Config, life *lifetime, lease *sessionLease) (*transport, error) {
	t := &transport{
		log: cfg.Log, life: life, conns: newConnTracker(), lease: lease,
		inFlight: make(chan struct{}, maxInFlight), done: make(chan struct{}),
	}
	deadline, _ := ctx.Deadline()
	t.dialer = zkconn.New(zkconn.Config{
		Servers: cfg.Servers, Timeout: cfg.SessionTimeout, Dial: cfg.Dial, Log: cfg.Log, Deadline: deadline, Auth: cfg.Auth, OnHandshake: t.onHandshake,
		CurrentServers: cfg.CurrentServers, OnRefused: t.onRefused,
	})
	lib, events, err := zk.Connect(cfg.Servers, cfg.SessionTimeout,
		zk.WithDialer(t.dialer.Dial), zk.WithHostProvider(t.dialer), zk.WithEventCallback(t.onEvent),
		zk.WithLogger(discardLogger{}), zk.WithLogInfo(false), zk.WithMaxBufferSize(maxFrameBytes))
	if err != nil {
		return nil, err
	}
	t.lib = lib
	go t.shutdown(events)
	if err := t.awaitConnection(ctx); err != nil {
		if !socket.IsRefusal(err) {
			err = t.notConnected(ctx) // Build the error before calling Kill, which would overwrite the dialer's last error.
		}
		t.life.cancel(ErrClosed)
		t.dialer.Kill()
		<-t.done
		return nil, err
	}
	servers := len(cfg.Servers)
	if cfg.CurrentServers != nil {
		servers = max(servers, 2) // More servers may join during the session.
	}
	t.life.spawn(func() { t.keepLease(servers) })
	time.Sleep(zkconn.RaceDelay)
	return t, nil
}

var (
	errExpired      = errors.New("expired by the service")
	errOtherSession = errors.New("the library opened another session")
)

// onHandshake runs on the client library's goroutine when a server replies to the handshake, before
// the library processes the reply.
func (t *transport) onHandshake(h zkconn.Handshake) {
	known := t.lease.grant(h)
	switch {
	case h.Session == 0:
		t.lose(errExpired)
	case known != 0 && known != h.Session:
		t.lose(errOtherSession)
	}
}

// onRefused ends the attempt to open the session, because waiting cannot help.
func (t *transport) onRefused(err error) {
	t.dialer.Kill()
	t.life.cancel(fmt.Errorf("%w: %w", ErrNoServer, err))
}

// onEvent runs on the client library's goroutines, sometimes with the library's locks held. It must
// not block or call the library.
func (t *transport) onEvent(ev zk.Event) {
	if ev.Type != zk.EventSession {
		return
	}
	switch ev.State {
	case zk.StateHasSession:
		if _, number := t.conns.current(); number > 0 {
			t.log.Info().Str("session", t.lease.name()).Msg("connected again")
		}
		t.conns.setConnected()
	case zk.StateDisconnected:
		if t.conns.setDisconnected() && t.life.ctx.Err() == nil {
			t.log.Info().Str("session", t.lease.name()).Msg("connection lost")
		}
	case zk.StateExpired:
		t.lose(errExpired)
	}
}

// awaitConnection blocks until there is a connection.
func (t *transport) awaitConnection(ctx context.Context) error {
	connected, _ := t.conns.current()
	if isClosed(connected) {
		return nil
	}
	return receive(ctx, t.life, connected)
}

// notConnected returns an ErrNoServer with the last connection error. ctx must have ended.
func (t *transport) notConnected(ctx context.Context) error {
	if err := t.dialer.Err(); err != nil {
		return fmt.Errorf("%w: %w (%w)", ErrNoServer, err, context.Cause(ctx))
	}
	return fmt.Errorf("%w: no answer (%w)", ErrNoServer, context.Cause(ctx))
}

// close implements [Session.Close].
func (t *transport) close(quick bool) error {
	left := quick && t.life.ctx.Err() == nil && t.dialer.Leave()
	t.life.cancel(ErrClosed)
	if left {
		return nil
	}
	lost := !errors.Is(context.Cause(t.life.ctx), ErrClosed)
	select {
	case <-t.done:
		if t.confirmed || lost {
			return nil
		}
	case <-time.After(zkconn.CloseTimeout + 50*time.Millisecond):
		if lost {
			return nil
		}
	}
	return fmt.Errorf("close session %s: %w", t.lease.name(), ErrUnknownOutcome)
}

// lose ends the session with ErrSessionLost. No further requests are sent.
func (t *transport) lose(reason error) {
	t.dialer.Kill()
	t.life.cancel(fmt.Errorf("%w: %w", ErrSessionLost, reason))
}

// shutdown waits for the session to end, closes the client library, and waits for all goroutines.
// openTransport starts it.
func (t *transport) shutdown(events <-chan zk.Event) {
	defer close(t.done)
	<-t.life.ctx.Done()
	if cause := context.Cause(t.life.ctx); errors.Is(cause, ErrSessionLost) {
		t.log.Debug().Str("session", t.lease.name()).Err(cause).Msg("session lost") // the session's owner logs the consequences
	}
	t.dialer.Close(t.lib)
	for range events {
		// The library closes the events channel after its goroutines have exited.
	}
	t.confirmed = t.dialer.Confirmed()
	t.dialer.Kill()
	t.life.wait()
}

// discardLogger is a zk.Logger that drops the client library's messages. The dialer logs the
// relevant events itself.
type discardLogger struct{}

func (discardLogger) Printf(string, ...any) {}

// A connTracker tracks whether the session is connected, and notifies other goroutines of reconnects.
type connTracker struct {
	reconnected chan struct{} // signalled on each new connection; received by keepLease

	mu        sync.Mutex    // protects the fields below
	connected chan struct{} // closed while connected; replaced when the connection is lost
	count     int           // number of connections so far
	fresh     chan struct{} // closed and replaced when the first Sync on a new connection succeeds
	freshConn int           // number of the latest connection with a successful Sync
}

func newConnTracker() *connTracker {
	return &connTracker{reconnected: make(chan struct{}, 1), connected: make(chan struct{}), fresh: make(chan struct{})}
}

// setConnected records a new connection and unblocks waiting requests.
func (c *connTracker) setConnected() {
	c.mu.Lock()
	c.count++
	if !isClosed(c.connected) {
		close(c.connected)
	}
	c.mu.Unlock()
	async.Wake(c.reconnected)
}

// setDisconnected makes new requests wait. It reports whether the session was connected.
func (c *connTracker) setDisconnected() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !isClosed(c.connected) {
		return false
	}
	c.connected = make(chan struct{})
	return true
}

// current returns a channel that is closed while the session is connected, and the number of the latest connection.
func (c *connTracker) current() (connected <-chan struct{}, number int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.connected, c.count
}

// synced records a successful Sync on the given connection. The first Sync after a reconnect
// triggers a new read of every followed path.
func (c *connTracker) synced(number int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if number <= c.freshConn {
		return
	}
	if c.freshConn != 0 { // On the first connection, there are no earlier reads to repeat.
		close(c.fresh)
		c.fresh = make(chan struct{})
	}
	c.freshConn = number
}

// refreshed returns a channel that is closed after the next reconnect, once the new server has synced with the
// leader. From then on, reads are at least as recent as the reads before the reconnect.
func (c *connTracker) refreshed() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.fresh
}
