package connect

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/security/access"
	"github.com/urfave/cli/v2"
)

// handshakeErrors tracks the servers with which the TLS handshake failed because of a certificate,
// either the client's or the server's. Once all servers have failed, waiting for the connect
// timeout is pointless.
type handshakeErrors struct {
	hopeless context.Context // cancelled at the first retry after all servers have failed
	giveUp   context.CancelFunc

	mu      sync.Mutex // protects the fields below
	servers int
	failed  map[string]bool // the addresses of the servers that failed
	since   time.Time       // since when all servers have failed
	onLoss  func(error)     // see watchTrust; may be nil
}

type handshakeErrorsKey struct{}

// handshakeErrorsOf returns the command's handshakeErrors, which it creates on first use, and
// records the number of servers in it.
func handshakeErrorsOf(c *cli.Context, servers int) *handshakeErrors {
	r, ok := c.Context.Value(handshakeErrorsKey{}).(*handshakeErrors)
	if !ok {
		r = &handshakeErrors{failed: make(map[string]bool)}
		r.hopeless, r.giveUp = context.WithCancel(context.Background())
		c.Context = context.WithValue(c.Context, handshakeErrorsKey{}, r)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.servers = servers
	return r
}

// wrap returns a dialer that calls the given dialer and records its certificate errors.
//
// NB: after the last server has failed, r.hopeless is not cancelled until the next dial. By then
// the caller has received the certificate error and can report it.
func (r *handshakeErrors) wrap(dial Dialer) Dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if r.allFailed() {
			r.giveUp()
		}
		nc, err := dial(ctx, network, addr)
		if err != nil {
			r.record(addr, err)
			return nil, err
		}
		return &trackedConn{nc, r, addr}, nil
	}
}

func (r *handshakeErrors) allFailed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.failed) >= r.servers
}

// record stores whether a server's latest result was a certificate error.
func (r *handshakeErrors) record(addr string, err error) {
	r.mu.Lock()
	if len(r.failed) < r.servers {
		r.since = time.Now()
	}
	if isCertificateError(err) {
		r.failed[addr] = true
	} else {
		delete(r.failed, addr)
	}
	isLost, onLoss := len(r.failed) >= r.servers && time.Since(r.since) >= trustPatience, r.onLoss
	r.mu.Unlock()
	if isLost && onLoss != nil {
		onLoss(err)
	}
}

func isCertificateError(err error) bool {
	_, wrong := errors.AsType[*tls.CertificateVerificationError](err)
	return wrong || errors.Is(err, access.ErrRefused) || errors.Is(err, access.ErrStranger) || errors.Is(err, access.ErrExpired)
}

// A trackedConn records certificate errors that arrive after the handshake, as they do in TLS 1.3.
type trackedConn struct {
	net.Conn
	r    *handshakeErrors
	addr string
}

func (c *trackedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err == nil || isCertificateError(err) {
		c.r.record(c.addr, err)
	}
	return n, err
}
