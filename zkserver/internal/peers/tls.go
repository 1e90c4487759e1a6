package peers

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/zkserver/certs"
	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/tcp"
)

// TLS configures mutual TLS 1.3 between ensemble members. The zero value disables TLS.
type TLS struct {
	// Cert and Key are PEM files with this member's certificate chain (leaf first) and private key.
	// They may be the same file. CA contains the CAs that are trusted to sign the other members'
	// certificates. Changed files are reloaded. If they are invalid, the previous certificates stay
	// in use.
	Cert, Key, CA string

	// AnyName disables host name verification against the member's Address.
	AnyName bool

	// If TakePlain is set, plaintext connections from members are accepted. If DialPlain is set, an
	// outgoing connection falls back to plaintext when its TLS handshake fails. In a direction that
	// allows plaintext, an invalid certificate only causes a warning.
	//
	// To enable TLS without downtime, do one rolling restart with both fields set, and another with
	// neither.
	TakePlain, DialPlain bool
}

// On reports whether TLS is configured.
func (t TLS) On() bool { return t.Cert != "" }

// Check returns an error if only some of Cert, Key and CA are set.
func (t TLS) Check() error {
	switch {
	case !t.On() && t.Key == "" && t.CA == "":
	case t.Cert == "" || t.Key == "" || t.CA == "":
		return errors.New("zkserver: TLS between members needs a certificate, its key, and the CA of the others' certificates")
	}
	return nil
}

// handshakeTimeout limits the TLS handshake of an outgoing connection.
const handshakeTimeout = 5 * time.Second

// Secure adds TLS to a transport configuration. An incoming certificate is verified only after the
// peer has sent its member number, so that both sides can name the member when they log a
// rejection.
func (t TLS) Secure(cfg *tcp.Config, log zerolog.Logger) error {
	files := certs.Files{Cert: t.Cert, Key: t.Key, CA: t.CA}
	r, err := certs.Open(files, &tls.Config{ClientAuth: tls.RequestClientCert, MinVersion: tls.VersionTLS13}, log)
	if err != nil {
		return fmt.Errorf("zkserver: TLS between members: %w", err)
	}
	v := &verifier{cfg: t, certs: r, log: log}
	cfg.Listener = tlsListener{cfg.Listener, v}
	cfg.Check = v.verify
	if cfg.Dial == nil {
		cfg.Dial = tcp.Dial
	}
	cfg.Dial = v.dialer(cfg.Dial)
	return nil
}

// A verifier holds this member's certificates and verifies the certificates of other members.
type verifier struct {
	cfg   TLS
	certs *certs.Reloader
	log   zerolog.Logger
}

// serverConfig returns the TLS configuration for incoming connections.
func (v *verifier) serverConfig() *tls.Config {
	current := func(*tls.ClientHelloInfo) (*tls.Config, error) {
		c := v.certs.Current(time.Now()).Clone()
		c.ClientCAs = nil // verifier.verify checks the certificate later, once the peer has sent its member number
		c.SessionTicketsDisabled = true
		return c, nil
	}
	return &tls.Config{GetConfigForClient: current}
}

// A dialFunc connects to a member.
type dialFunc = func(context.Context, ensemble.Member) (net.Conn, error)

// dialer wraps a dial function so that its connections use TLS.
func (v *verifier) dialer(dial dialFunc) dialFunc {
	return func(ctx context.Context, to ensemble.Member) (net.Conn, error) {
		nc, err := dial(ctx, to)
		if err != nil {
			return nil, err
		}
		secure, err := v.handshake(ctx, nc)
		switch {
		case err != nil && v.cfg.DialPlain && ctx.Err() == nil:
			nc.Close()
			return dial(ctx, to)
		case err != nil:
			nc.Close()
			return nil, fmt.Errorf("%w: is member %d configured for TLS, too?", err, to.Number)
		case v.cfg.DialPlain: // plaintext is allowed, so rejecting a certificate would add no security
			return &verifiedConn{Conn: secure, verifier: v}, nil
		}
		if err := v.checkCertificate(to, secure); err != nil {
			nc.Close()
			return nil, err
		}
		return &verifiedConn{Conn: secure, verifier: v}, nil
	}
}

// handshake performs the TLS handshake of an outgoing connection. It does not verify the
// certificate. The caller does that with checkCertificate, which needs the member's address.
func (v *verifier) handshake(ctx context.Context, nc net.Conn) (*tls.Conn, error) {
	c := v.certs.Current(time.Now()).Clone()
	c.RootCAs, c.ClientCAs = c.ClientCAs, nil
	c.InsecureSkipVerify = true
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	secure := tls.Client(socket.WrapTCP(nc), c)
	return secure, secure.HandshakeContext(ctx)
}

// verify returns an error if a member's connection is plaintext or has an invalid certificate. If
// plaintext is allowed in the connection's direction, it always returns nil.
func (v *verifier) verify(m ensemble.Member, c net.Conn) error {
	plain := v.cfg.DialPlain // assume an outgoing connection; an incoming one is handled next
	if accepted, ok := c.(*acceptedConn); ok {
		c, plain = accepted.inner, v.cfg.TakePlain
	}
	secure, ok := c.(*verifiedConn)
	switch {
	case !ok && plain:
		return nil
	case !ok:
		return errors.New("it does not use TLS")
	}
	known := v.certs.Current(time.Now())
	err := v.checkCertificate(m, secure.Conn)
	if err != nil && plain {
		v.log.Warn().Int("member", m.Number).Err(err).Msg("member's certificate is invalid; it will be rejected once TLS is required")
		return nil
	}
	if err == nil && !plain {
		secure.verified.Store(&verification{m, known})
	}
	return err
}

// A verifiedConn is a TLS connection that verifies the peer's certificate again whenever the local
// certificate files change. The Read method checks for changes. That is frequent enough, because
// both sides receive data every few seconds.
type verifiedConn struct {
	*tls.Conn
	verifier *verifier
	verified atomic.Pointer[verification] // nil until verifier.verify succeeds; stays nil if plaintext is allowed
}

// A verification records that a member's certificate was valid under a particular TLS
// configuration.
type verification struct {
	member ensemble.Member
	config *tls.Config
}

// Read implements net.Conn.
func (c *verifiedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	good := c.verified.Load()
	if err != nil || good == nil {
		return n, err
	}
	current := c.verifier.certs.Current(time.Now())
	if current == good.config {
		return n, nil
	}
	if err := c.verifier.checkCertificate(good.member, c.Conn); err != nil {
		return 0, err
	}
	c.verified.Store(&verification{good.member, current})
	return n, nil
}

// checkCertificate verifies the peer's certificate chain and, unless AnyName is set, its host name.
func (v *verifier) checkCertificate(m ensemble.Member, secure *tls.Conn) error {
	chain := secure.ConnectionState().PeerCertificates
	if len(chain) == 0 {
		return errors.New("it presented no certificate")
	}
	options := x509.VerifyOptions{
		Roots: v.certs.Current(time.Now()).ClientCAs, Intermediates: x509.NewCertPool(),
	}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	if !v.cfg.AnyName {
		host, _, err := net.SplitHostPort(m.Address)
		if err != nil {
			return fmt.Errorf("its address is %q, so its certificate cannot be compared with it", m.Address)
		}
		options.DNSName = host
	}
	// A member is both client and server. Verify each usage separately, because Verify accepts a
	// certificate that has any one of KeyUsages.
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		options.KeyUsages = []x509.ExtKeyUsage{usage}
		if _, err := chain[0].Verify(options); err != nil {
			return fmt.Errorf("its certificate (%s) is invalid: %w", chain[0].Subject, err)
		}
	}
	return nil
}

// A tlsListener accepts both TLS and plaintext connections.
type tlsListener struct {
	net.Listener
	verifier *verifier
}

// Accept implements net.Listener.
func (l tlsListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &acceptedConn{Conn: socket.WrapTCP(nc), verifier: l.verifier}, nil
}

// An acceptedConn is an incoming connection that detects TLS from its first byte. If plaintext is
// not allowed, the transport rejects the connection after the peer has sent its member number.
type acceptedConn struct {
	net.Conn
	verifier *verifier

	once  sync.Once
	inner net.Conn // set by the sniff method, which runs once
}

// sniff reads the first byte to detect TLS, and sets c.inner. It ignores read errors, because the
// next Read returns them again. For a TLS connection, the next Read also performs the handshake.
func (c *acceptedConn) sniff() {
	var isTLS bool
	if c.inner, isTLS, _ = certs.SniffTLS(c.Conn); isTLS {
		c.inner = &verifiedConn{Conn: tls.Server(c.inner, c.verifier.serverConfig()), verifier: c.verifier}
	}
}

// Read implements net.Conn.
func (c *acceptedConn) Read(p []byte) (int, error) {
	c.once.Do(c.sniff)
	return c.inner.Read(p)
}

// Write implements net.Conn.
func (c *acceptedConn) Write(p []byte) (int, error) {
	c.once.Do(c.sniff)
	return c.inner.Write(p)
}
