package direct

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/mwqueue/mw/task"
)

const (
	// maxHTTP limits concurrent HTTP connections.
	maxHTTP = 500

	// responseTimeout limits how long a client waits for response headers.
	responseTimeout = 10 * time.Second
)

// HTTP returns a listener that accepts the connections from [Transport], for use with an HTTP
// server. The returned listener stops when it is closed or when l is closed. Until this method is
// called, HTTP connections are rejected.
func (l *Listener) HTTP() net.Listener {
	h := &httpListener{addr: l.ln.Addr(), conns: make(chan net.Conn), closed: make(chan struct{}), slots: make(chan struct{}, maxHTTP)}
	context.AfterFunc(l.ctx, func() { _ = h.Close() })
	l.http.Store(h)
	return h
}

// An httpListener passes authenticated connections to an HTTP server.
type httpListener struct {
	addr   net.Addr
	conns  chan net.Conn // sent to by Listener.serve, received by Accept; never closed
	closed chan struct{}
	once   sync.Once
	slots  chan struct{} // semaphore with one token per open connection
}

// add passes a connection to the server. It returns false if there are too many connections or the
// listener is closed.
func (h *httpListener) add(c net.Conn) bool {
	select {
	case h.slots <- struct{}{}:
	default:
		return false
	}
	select {
	case h.conns <- &httpConn{Conn: c, release: sync.OnceFunc(func() { <-h.slots })}:
		return true
	case <-h.closed:
		<-h.slots
		return false
	}
}

func (h *httpListener) Accept() (net.Conn, error) {
	select {
	case c := <-h.conns:
		return c, nil
	case <-h.closed:
		return nil, net.ErrClosed
	}
}

func (h *httpListener) Close() error {
	h.once.Do(func() { close(h.closed) })
	return nil
}

func (h *httpListener) Addr() net.Addr { return h.addr }

// httpConn hides the *tls.Conn from the HTTP server, which would reject the custom ALPN protocol.
type httpConn struct {
	net.Conn
	release func()
}

func (c *httpConn) Close() error {
	c.release()
	return c.Conn.Close()
}

// Transport returns an HTTP transport to the process that wrote record. It tries addrs in order;
// see [Addrs]. Each request uses a new connection. Request URLs start with http://localhost/,
// regardless of the target machine.
func Transport(record task.Direct, addrs ...string) *http.Transport {
	return &http.Transport{
		DisableKeepAlives: true, DisableCompression: true, ResponseHeaderTimeout: responseTimeout,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			var errs []error
			for _, addr := range addrs {
				c, _, err := dial(ctx, record, addr, protocolHTTP)
				if err == nil {
					return c, nil
				}
				errs = append(errs, err)
			}
			if len(errs) == 1 {
				return nil, errs[0]
			}
			return nil, errors.Join(errs...)
		},
	}
}
