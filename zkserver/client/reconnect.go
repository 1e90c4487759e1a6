package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/zkserver/wire"
)

// The client backs off after it has tried every server without success. The backoff doubles from
// minBackoff to maxBackoff.
const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = time.Second
)

// stayConnected keeps reconnecting until the session ends or ctx is done.
func (c *Client) stayConnected(ctx context.Context) error {
	servers := append([]string(nil), c.cfg.Servers...)
	rand.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
	backoff := minBackoff
	var refusal error // from a server that is private to another account
	for i := 0; ; i++ {
		if i > 0 && i%len(servers) == 0 {
			if refusal != nil && c.Session().ID == 0 {
				return refusal
			}
			_ = async.Sleep(ctx, backoff/2+rand.N(backoff/2)) // ctx is checked below
			backoff = min(2*backoff, maxBackoff)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		cn, err := c.connect(ctx, servers[i%len(servers)])
		if err == nil {
			since := time.Now()
			err = c.serve(ctx, cn)
			if time.Since(since) > maxBackoff { // a short-lived connection counts as a failed attempt
				backoff, i = minBackoff, -1
			}
		}
		switch {
		case c.closeSent.Load():
			return ErrClosed
		case errors.Is(err, ErrSessionExpired):
			return ErrSessionExpired
		case errors.Is(err, ErrAuthFailed):
			return ErrAuthFailed
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case socket.IsRefusal(err):
			refusal = err
		}
		c.setConn(nil, err)
		c.cfg.Log.Debug().Err(err).Str("addr", servers[max(i, 0)%len(servers)]).Msg("no connection")
	}
}

// connect dials one server and performs the handshake. Each step is limited to a third of the
// session timeout, which leaves time to try another server.
func (c *Client) connect(ctx context.Context, addr string) (*connection, error) {
	timeout := c.cfg.SessionTimeout / 3
	dialCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	nc, err := c.cfg.Dial(dialCtx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", addr, err)
	}
	nc = socket.WrapTCP(nc)
	stop := context.AfterFunc(ctx, func() { nc.Close() })
	defer stop()
	cn := newConnection(c, nc)
	nc.SetDeadline(time.Now().Add(timeout))
	answer, err := cn.handshake()
	if err != nil {
		nc.Close()
		return nil, fmt.Errorf("connect to %s: %w", addr, err)
	}
	nc.SetDeadline(time.Time{})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.session = Session{
		ID: answer.SessionID, Password: answer.Password, Server: addr, ReadOnly: answer.ReadOnly,
		Timeout: time.Duration(answer.TimeoutMillis) * time.Millisecond,
	}
	cn.timeout = c.session.Timeout
	if c.cfg.Auth != nil {
		if scheme, secret := c.cfg.Auth(); scheme != "" {
			cn.append(wire.XidAuth, wire.OpAuth, &wire.AuthRequest{Scheme: scheme, Auth: []byte(secret)})
			cn.auths = append(cn.auths, nil)
		}
	}
	for i := range c.auths {
		cn.append(wire.XidAuth, wire.OpAuth, &c.auths[i])
		cn.auths = append(cn.auths, nil)
	}
	for _, r := range c.watches.restoreRequests(c.zxid.Load()) {
		cn.append(wire.XidSetWatches, r.op, r.body)
	}
	return cn, nil
}

// serve sends and receives requests on cn until the connection fails, and returns the cause of the
// failure.
func (c *Client) serve(ctx context.Context, cn *connection) error {
	state := wire.StateSyncConnected
	if c.Session().ReadOnly {
		state = wire.StateConnectedReadOnly
	}
	c.cfg.OnEvent(wire.WatcherEvent{Type: wire.EventNone, State: state})
	c.setConn(cn, nil)
	err := cn.run(ctx)
	c.setConn(nil, err)
	cn.failAll(ErrConnectionLost)
	if !errors.Is(err, ErrAuthFailed) && !c.closeSent.Load() {
		c.cfg.OnEvent(wire.WatcherEvent{Type: wire.EventNone, State: wire.StateDisconnected})
	}
	return err
}

// rememberAuth stores credentials that the server has accepted, so that they are resent after a
// reconnect.
func (c *Client) rememberAuth(call *Call, code wire.Code) {
	if r, ok := call.Request.(*wire.AuthRequest); ok && code == wire.OK {
		c.mu.Lock()
		c.auths = append(c.auths, *r)
		c.mu.Unlock()
	}
}
