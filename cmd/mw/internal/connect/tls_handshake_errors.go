package connect

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"

	"github.com/mwqueue/mw/access"
	"github.com/urfave/cli/v2"
)

// refusals notices that waiting for a service is in vain: no server takes our certificate, or none shows one
// that we take.
type refusals struct {
	all    context.Context // ends when the last of the servers is tried again in vain
	inVain context.CancelFunc

	mu      sync.Mutex // protects the fields below
	servers int
	by      map[string]bool // the addresses of those that it is so with
}

type refusalsKey struct{}

// refusalsOf returns those of the command. They are made when it first asks for them, for so many servers.
func refusalsOf(c *cli.Context, servers int) *refusals {
	r, ok := c.Context.Value(refusalsKey{}).(*refusals)
	if !ok {
		r = &refusals{by: make(map[string]bool)}
		r.all, r.inVain = context.WithCancel(context.Background())
		c.Context = context.WithValue(c.Context, refusalsKey{}, r)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.servers = servers
	return r
}

// through listens to the connections that dial makes.
//
// NB: it is at the next attempt that all is known to be in vain. By then whoever connects has heard why, and says so.
func (r *refusals) through(dial Dialer) Dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if r.ofAll() {
			r.inVain()
		}
		nc, err := dial(ctx, network, addr)
		if err != nil {
			r.heard(addr, err)
			return nil, err
		}
		return &heardConn{nc, r, addr}, nil
	}
}

func (r *refusals) ofAll() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.by) >= r.servers
}

// heard notes why a server was left.
func (r *refusals) heard(addr string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if aboutCertificate(err) {
		r.by[addr] = true
	} else {
		delete(r.by, addr)
	}
}

func aboutCertificate(err error) bool {
	_, wrong := errors.AsType[*tls.CertificateVerificationError](err)
	return wrong || errors.Is(err, access.ErrRefused) || errors.Is(err, access.ErrStranger) || errors.Is(err, access.ErrExpired)
}

// A heardConn hears of refusals that come after the handshake, as they do in TLS 1.3.
type heardConn struct {
	net.Conn
	r    *refusals
	addr string
}

func (c *heardConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil && aboutCertificate(err) {
		c.r.heard(c.addr, err)
	}
	return n, err
}
