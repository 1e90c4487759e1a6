// Package peers sets up the connections between ensemble members. It provides a listener for host
// names that may not resolve yet, and adds TLS to the transport.
//
//	l, err := peers.Listen("tcp", "zk1:2888", log)
//	cfg := tcp.Config{Listener: l, …}
//	err = peers.TLS{Cert: "zk1.pem", Key: "zk1.pem", CA: "ca.pem"}.Secure(&cfg, log)
//	transport, err := tcp.New(cfg)
package peers

import (
	"errors"
	"net"
	"sync"
	"time"

	"github.com/rs/zerolog"
)

// retryInterval is how long to wait between attempts to resolve a name.
const retryInterval = time.Second

// Listen listens on addr for connections from other members. It succeeds even if the host name does
// not resolve yet, which happens in clusters that create DNS records after a machine starts. Accept
// then binds the address as soon as the name resolves.
func Listen(network, addr string, log zerolog.Logger) (net.Listener, error) {
	l, err := net.Listen(network, addr)
	if _, unresolved := errors.AsType[*net.DNSError](err); unresolved {
		log.Warn().Str("addr", addr).Err(err).Msg("own address does not resolve yet, will try again")
		return &retryListener{network: network, addr: addr, log: log, done: make(chan struct{})}, nil
	}
	if err == nil {
		log.Info().Stringer("addr", l.Addr()).Msg("listening for the other members")
	}
	return l, err
}

// A retryListener binds its address as soon as the host name resolves. Close may be called
// concurrently with Accept.
type retryListener struct {
	network, addr string
	log           zerolog.Logger
	done          chan struct{} // closed by Close

	mu     sync.Mutex // protects the fields below
	inner  net.Listener
	closed bool
}

// Accept implements net.Listener.
func (l *retryListener) Accept() (net.Conn, error) {
	for {
		inner, err := l.open()
		if err == nil {
			return inner.Accept()
		}
		if _, unresolved := errors.AsType[*net.DNSError](err); !unresolved {
			return nil, err
		}
		select {
		case <-l.done:
			return nil, net.ErrClosed
		case <-time.After(retryInterval):
		}
	}
}

func (l *retryListener) open() (net.Listener, error) {
	l.mu.Lock()
	inner, closed := l.inner, l.closed
	l.mu.Unlock()
	if closed {
		return nil, net.ErrClosed
	}
	if inner != nil {
		return inner, nil
	}
	inner, err := net.Listen(l.network, l.addr)
	if err != nil {
		return nil, err
	}
	l.log.Info().Stringer("addr", inner.Addr()).Msg("own address resolves now, listening for the other members")
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, errors.Join(net.ErrClosed, inner.Close())
	}
	l.inner = inner
	return inner, nil
}

// Close implements net.Listener.
func (l *retryListener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	l.closed = true
	close(l.done)
	if l.inner != nil {
		return l.inner.Close()
	}
	return nil
}

// Addr implements net.Listener. It is nil until the name resolves.
func (l *retryListener) Addr() net.Addr {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.inner == nil {
		return nil
	}
	return l.inner.Addr()
}
