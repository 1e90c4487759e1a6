package client

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/zkserver/wire"
)

// A Client is one ZooKeeper session. It is safe for concurrent use.
type Client struct {
	cfg   Config
	slots chan struct{} // semaphore with one element per call in flight
	conn  atomic.Pointer[connection]
	xid   atomic.Int32
	zxid  atomic.Int64 // newest zxid received in a reply

	// closeSent is set just before Close sends the closeSession request. From then on, losing the
	// connection is expected.
	closeSent atomic.Bool

	// closing signals Run to stop. The Close method closes this channel.
	closing   chan struct{}
	closeOnce sync.Once

	// ended is closed when Run returns, after endErr has been set.
	ended  chan struct{}
	endErr error

	mu      sync.Mutex    // protects the fields below
	changed chan struct{} // closed and replaced whenever the connection changes
	lastErr error         // last connection error; nil while connected
	session Session
	watches watches
	auths   []wire.AuthRequest // credentials to resend on every new connection
}

// A Session describes the session that a server has granted.
type Session struct {
	ID       int64
	Password []byte        // needed to resume the session
	Timeout  time.Duration // negotiated session timeout
	Server   string        // address of the current or last server
	ReadOnly bool          // the server is in read-only mode because it has no leader
}

// New returns a client. It does not connect until [Client.Run] is called.
func New(cfg Config) (*Client, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	return &Client{
		cfg:     cfg,
		slots:   make(chan struct{}, cfg.MaxInFlight),
		closing: make(chan struct{}),
		ended:   make(chan struct{}),
		changed: make(chan struct{}),
		watches: make(watches),
	}, nil
}

// Dial creates a client, runs it in a goroutine and waits until it has a session. The caller must
// close the client.
//
// ctx limits only the wait. If ctx is done first, Dial returns [ErrNotConnected], wrapped with the
// error of the last connection attempt.
func Dial(ctx context.Context, cfg Config) (*Client, error) {
	c, err := New(cfg)
	if err != nil {
		return nil, err
	}
	go c.Run(context.Background()) // stopped by Close
	if err := c.Wait(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Wait blocks until the client is connected. It returns [ErrNotConnected] if ctx is done first. If
// the client has stopped, Wait returns the error that stopped it.
func (c *Client) Wait(ctx context.Context) error {
	for {
		changed := c.connChanged()
		if c.conn.Load() != nil {
			return nil
		}
		select {
		case <-changed:
		case <-c.ended:
			return c.endErr
		case <-ctx.Done():
			return c.notConnected(ctx)
		}
	}
}

// Run keeps the session alive until ctx is done, [Client.Close] is called, or the session ends. It
// returns context.Cause(ctx), [ErrClosed], [ErrSessionExpired] or [ErrAuthFailed]. Cancelling ctx
// does not close the session: it stays on the server until it expires. Run also returns if the server
// is private to another account. It must be called exactly once.
func (c *Client) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { // exits when Close is called or ctx is cancelled
		select {
		case <-c.closing:
			cancel(ErrClosed)
		case <-ctx.Done():
		}
	})
	err := c.stayConnected(ctx)
	cancel(nil)
	wg.Wait()
	c.mu.Lock()
	c.endErr = err
	c.mu.Unlock()
	if state, ok := finalState[err]; ok {
		c.cfg.OnEvent(wire.WatcherEvent{Type: wire.EventNone, State: state})
	}
	close(c.ended)
	return err
}

// finalState maps the error that stopped a client to the state in its final event.
var finalState = map[error]wire.KeeperState{
	ErrClosed:         wire.StateClosed,
	ErrSessionExpired: wire.StateExpired,
	ErrAuthFailed:     wire.StateAuthFailed,
}

// Close closes the session, which deletes its ephemeral znodes, and stops the client. It waits up
// to a third of the session timeout for the server's reply, and then until Run has returned. Close
// therefore deadlocks if it is called from Done or OnEvent, or if Run is never called.
func (c *Client) Close() error {
	c.closeSent.Store(true)
	if c.conn.Load() != nil {
		ctx, cancel := context.WithTimeout(context.Background(), c.cfg.SessionTimeout/3)
		defer cancel()
		if _, err := c.Do(ctx, wire.OpCloseSession, nil, nil); err != nil {
			c.cfg.Log.Debug().Err(err).Msg("could not close the session; it will expire")
		}
	}
	c.closeOnce.Do(func() { close(c.closing) })
	<-c.ended
	return nil
}

// Session returns the result of the latest handshake. Its ID is 0 before the first handshake.
func (c *Client) Session() Session {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.session
}

// Connected reports whether the client currently has a connection.
func (c *Client) Connected() bool { return c.conn.Load() != nil }

// Err returns the error that stopped the client, or nil if it has not stopped.
func (c *Client) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.endErr
}

// connChanged returns a channel that is closed when the client next connects or disconnects.
func (c *Client) connChanged() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed
}

// setConn publishes the current connection. After a disconnect, cn is nil and the cause parameter
// holds the reason.
func (c *Client) setConn(cn *connection, cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastErr = cause
	c.conn.Store(cn)
	close(c.changed)
	c.changed = make(chan struct{})
}

// nextXid returns the next request ID. IDs are positive, because the protocol reserves negative
// values.
func (c *Client) nextXid() int32 {
	for {
		if x := c.xid.Add(1); x > 0 {
			return x
		}
		c.xid.Store(0)
	}
}

// observeZxid records zxid if it is the newest so far.
func (c *Client) observeZxid(zxid int64) {
	if zxid > c.zxid.Load() { // no race: the read loop is the only writer
		c.zxid.Store(zxid)
	}
}

func (c *Client) String() string {
	s := c.Session()
	return fmt.Sprintf("session 0x%x at %s", s.ID, s.Server)
}
