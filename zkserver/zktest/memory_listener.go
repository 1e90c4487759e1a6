package zktest

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// A Listener is an in-memory net.Listener based on net.Pipe. It lets a server and its clients run
// in a synctest bubble, where sockets do not work. It must be created inside the bubble.
//
// Pipes are unbuffered: a write blocks until the other end has read the data.
type Listener struct {
	addr   *net.TCPAddr
	conns  chan net.Conn // sent by Dial, received by Accept; never closed
	dialed atomic.Uint32 // number of dials so far, used to assign client port numbers

	mu     sync.Mutex // protects the fields below
	open   bool
	closed chan struct{} // closed by Close, replaced by Reopen
}

// NewListener returns an open Listener. Clients connect with [Listener.Dial].
//
// The listener's address, 192.0.2.1:2181, is only a label, but it does exist on some real networks.
// An mw worker or master that uses this listener advertises that address. Give the clients of such
// a process an HTTP client that dials in memory, so that they do not contact a real host.
func NewListener() *Listener {
	return &Listener{
		addr:   &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 2181},
		conns:  make(chan net.Conn),
		open:   true,
		closed: make(chan struct{}),
	}
}

// Addr returns the listener's placeholder address.
func (l *Listener) Addr() net.Addr { return l.addr }

// Accept waits for a Dial. It returns net.ErrClosed after Close.
func (l *Listener) Accept() (net.Conn, error) {
	closed := l.closedChan()
	select {
	case <-closed:
		return nil, l.opError("accept", net.ErrClosed)
	default:
	}
	select {
	case c := <-l.conns:
		return c, nil
	case <-closed:
		return nil, l.opError("accept", net.ErrClosed)
	}
}

// Close makes the listener refuse new connections. Accepted connections stay open.
func (l *Listener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.open {
		return l.opError("close", net.ErrClosed)
	}
	l.open = false
	close(l.closed)
	return nil
}

// Reopen undoes Close, as if a server were started again on the same address.
func (l *Listener) Reopen() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.open {
		l.open = true
		l.closed = make(chan struct{})
	}
	return nil
}

// Dial connects to the Listener. It ignores the network and address parameters. It blocks until the
// connection is accepted or ctx is done. If the Listener is closed, the error wraps
// syscall.ECONNREFUSED.
func (l *Listener) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	closed := l.closedChan()
	select {
	case <-closed:
		return nil, l.opError("dial", syscall.ECONNREFUSED)
	default:
	}
	client, server := net.Pipe()
	from := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 2), Port: int(1024 + l.dialed.Add(1)%(1<<16-1024))}
	select {
	case l.conns <- pipeConn{server, l.addr, from}:
		return pipeConn{client, pipeAddr{from}, l.addr}, nil
	case <-closed:
		return nil, l.opError("dial", syscall.ECONNREFUSED)
	case <-ctx.Done():
		return nil, l.opError("dial", context.Cause(ctx))
	}
}

// DialTimeout is Dial with the signature of go-zookeeper's Dialer.
func (l *Listener) DialTimeout(network, address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return l.Dial(ctx, network, address)
}

// closedChan returns a channel that is closed while the Listener is closed.
func (l *Listener) closedChan() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed
}

func (l *Listener) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "pipe", Addr: l.addr, Err: fmt.Errorf("zktest: %w", err)}
}

// A pipeConn is one end of a pipe. It reports TCP addresses, because the server needs them for
// connection limits, the "ip" ACL scheme and log messages.
type pipeConn struct {
	net.Conn
	local, remote net.Addr
}

func (c pipeConn) LocalAddr() net.Addr { return c.local }

func (c pipeConn) RemoteAddr() net.Addr { return c.remote }

// pipeAddr is a client's local address. It is deliberately not a *net.TCPAddr, so that no code
// tries to listen on it.
type pipeAddr struct{ *net.TCPAddr }
