package zkserver

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/zkserver/certs"
	"github.com/mwqueue/mw/zkserver/operators"
)

// network returns the first argument of net.Listen for every port.
func (c *Config) network() string {
	if c.IPv4Only {
		return "tcp4"
	}
	return "tcp"
}

// listen opens the plaintext client listener. It returns nil if TLS.Only is set.
func listen(cfg Config) (net.Listener, error) {
	if cfg.TLS.Only {
		return nil, nil
	}
	if cfg.Listener != nil {
		return cfg.Listener, nil
	}
	l, err := net.Listen(cfg.network(), cfg.Listen)
	if err != nil {
		return nil, fmt.Errorf("zkserver: %w", err)
	}
	return l, nil
}

// openListeners opens the TLS listener and the monitoring endpoints.
func (s *Server) openListeners() (err error) {
	t := &s.cfg.TLS
	if t.enabled() {
		if s.certs, err = t.open(s.log); err != nil {
			return err
		}
		if t.Operators {
			s.cfg.Operators.TLS = s.certs.Server()
		}
	}
	switch {
	case t.Listener != nil:
		s.tlsListener = t.Listener
	case t.Listen != "":
		if s.tlsListener, err = net.Listen(s.cfg.network(), t.Listen); err != nil {
			return fmt.Errorf("zkserver: %w", err)
		}
	}
	s.cfg.Operators.CertFile, s.cfg.Operators.PeerCertFile = t.Cert, s.cfg.Ensemble.TLS.Cert
	s.cfg.Operators.CAFile, s.cfg.Operators.PeerCAFile = t.CA, s.cfg.Ensemble.TLS.CA
	s.cfg.Operators.Network = s.cfg.network()
	s.cfg.Operators.Gate = socket.NewGate(socket.Sharing{Everyone: s.cfg.Shared, Group: s.cfg.SharedGroup, HasAccessFile: s.cfg.HasAccessFile}, s.log)
	if s.endpoints, err = operators.Listen(s.cfg.Operators, s, s.log, rateLimited(s.cfg.Log)); err != nil {
		return fmt.Errorf("zkserver: %w", err)
	}
	return s.checkGates()
}

// checkGates returns an error if a port is private, but this system cannot identify the accounts of its connections.
func (s *Server) checkGates() error {
	var ports []net.Addr
	if s.listener != nil {
		ports = append(ports, s.listener.Addr())
	}
	if s.tlsListener != nil && s.cfg.TLS.ClientAuth != tls.RequireAndVerifyClientCert {
		ports = append(ports, s.tlsListener.Addr())
	}
	return cmp.Or(s.gate.Check(ports...), s.cfg.Operators.Gate.Check(s.endpoints.Admin, s.endpoints.Metrics))
}

// closeListeners closes all of the server's listeners.
func (s *Server) closeListeners() error {
	errs := []error{s.endpoints.Close()}
	for _, l := range []net.Listener{s.listener, s.tlsListener, s.peers} {
		if l != nil {
			errs = append(errs, l.Close())
		}
	}
	return errors.Join(errs...)
}

// acceptLoop accepts connections until ctx ends, and returns when the last connection is closed.
func (s *Server) acceptLoop(ctx context.Context) error {
	var conns, ports sync.WaitGroup
	if s.listener != nil {
		p := plainPort
		if s.cfg.TLS.Unify {
			p = unifiedPort
		}
		ports.Go(func() { s.accept(ctx, s.gate.Restrict(s.listener), p, &conns) })
	}
	if s.tlsListener != nil {
		l := s.tlsListener
		if s.cfg.TLS.ClientAuth != tls.RequireAndVerifyClientCert {
			l = s.gate.Restrict(l)
		}
		ports.Go(func() { s.accept(ctx, l, tlsPort, &conns) })
	}
	ports.Wait()
	conns.Wait()
	close(s.connsDone)
	return nil
}

// A failed Accept, typically for lack of file descriptors, is retried with exponential backoff
// between these bounds.
const (
	minAcceptPause = 5 * time.Millisecond
	maxAcceptPause = time.Second
)

// accept accepts connections on one listener until ctx ends.
func (s *Server) accept(ctx context.Context, l net.Listener, p portMode, conns *sync.WaitGroup) {
	var closing sync.WaitGroup
	defer closing.Wait() // The listener's owner may reopen it as soon as Run has returned.
	closing.Go(func() {
		<-ctx.Done()
		l.Close()
	})

	pause := minAcceptPause
	for {
		nc, err := l.Accept()
		switch {
		case ctx.Err() != nil:
			if err == nil {
				nc.Close()
			}
			return
		case errors.Is(err, net.ErrClosed):
			// The owner of Config.Listener closed it. Keep serving the existing connections.
			s.log.Warn().Err(err).Msg("listener closed, accepting no more connections")
			<-ctx.Done()
			return
		case err != nil:
			s.log.Warn().Err(err).Dur("took", pause).Msg("accept paused")
			sleep(ctx, pause)
			pause = min(2*pause, maxAcceptPause)
			continue
		}
		pause = minAcceptPause
		s.serveConn(ctx, nc, p, conns)
	}
}

// serveConn starts a goroutine that serves nc, or closes nc if a connection limit is reached.
func (s *Server) serveConn(ctx context.Context, nc net.Conn, p portMode, conns *sync.WaitGroup) {
	addr := addrOf(nc)
	if !s.connLimit.acquire(addr) {
		nc.Close()
		s.stats.Rejected.Add(1)
		s.floodLog.Warn().Stringer("peer", nc.RemoteAddr()).Msg("too many connections, connection refused")
		return
	}
	conns.Go(func() {
		defer s.connLimit.release(addr)
		ready, err := s.negotiateTLS(ctx, nc, p)
		if err != nil {
			s.floodLog.Debug().Err(err).Stringer("peer", nc.RemoteAddr()).Msg("connection refused")
			return
		}
		newConn(s, ready, addr).run(ctx)
	})
}

// sleep returns after d or when ctx ends.
func sleep(ctx context.Context, d time.Duration) { _ = async.Sleep(ctx, d) }

// TLS configures TLS for client connections. The zero value disables it.
type TLS struct {
	// Listen is the address of the TLS-only client port, like Apache ZooKeeper's secureClientPort.
	// Listener is used instead if it is not nil. Both may be empty if Unify is set.
	Listen   string
	Listener net.Listener

	// Unify, if true, makes the plaintext port accept TLS connections too.
	Unify bool

	// Only, if true, disables the plaintext port.
	Only bool

	// Operators, if true, enables TLS for the monitoring endpoints in [Config.Operators], except
	// for endpoints on loopback addresses.
	Operators bool

	// Cert and Key are PEM files with the server's certificate chain, leaf first, and its private
	// key. They may be the same file. CA is a PEM file with the authorities that client
	// certificates are verified against. It must be set unless ClientAuth is NoClientCert. The
	// files are reloaded when they change. If their new content is invalid, the previous content
	// stays in use.
	Cert, Key, CA string

	// ClientAuth is the policy for client certificates.
	ClientAuth tls.ClientAuthType

	// MinVersion and MaxVersion are the range of TLS versions, as in package tls. CipherSuites
	// lists the allowed suites of both versions. Zero values select the defaults of package tls.
	MinVersion, MaxVersion uint16
	CipherSuites           []uint16
}

// enabled reports whether any port accepts TLS.
func (t *TLS) enabled() bool { return t.Listen != "" || t.Listener != nil || t.Unify }

// check validates the configuration.
func (t *TLS) check() error {
	switch {
	case !t.enabled():
		if t.Only {
			return errors.New("zkserver: no address to serve clients on")
		}
	case t.Cert == "" || t.Key == "":
		return errors.New("zkserver: TLS needs a certificate and its key")
	case t.CA == "" && t.ClientAuth != tls.NoClientCert:
		return errors.New("zkserver: client certificate authentication needs a CA")
	}
	return nil
}

// open loads the certificate, key and CA files.
func (t *TLS) open(log zerolog.Logger) (*certs.Reloader, error) {
	return certs.Open(certs.Files{Cert: t.Cert, Key: t.Key, CA: t.CA}, &tls.Config{
		ClientAuth: t.ClientAuth, MinVersion: t.MinVersion, MaxVersion: t.MaxVersion, CipherSuites: t.CipherSuites,
		VerifyConnection: t.checkSuite,
	}, log)
}

// checkSuite rejects a suite that is not in CipherSuites. Package tls applies that list only to TLS 1.2.
func (t *TLS) checkSuite(state tls.ConnectionState) error {
	if len(t.CipherSuites) > 0 && !slices.Contains(t.CipherSuites, state.CipherSuite) {
		return fmt.Errorf("the cipher suite %s is not allowed", tls.CipherSuiteName(state.CipherSuite))
	}
	return nil
}

// TLSAddr returns the address of the TLS-only client port, or nil if there is none.
func (s *Server) TLSAddr() net.Addr {
	if s.tlsListener == nil {
		return nil
	}
	return s.tlsListener.Addr()
}

// overTLS reports whether the connection is encrypted.
func (c *conn) overTLS() bool {
	_, ok := c.nc.(*tls.Conn)
	return ok
}

// A portMode determines whether a listener accepts plaintext, TLS or both.
type portMode uint8

const (
	plainPort portMode = iota
	tlsPort
	unifiedPort // both; detected from the connection's first byte
)

// errTLSHandshake means that the client did not speak TLS, or that version negotiation or
// certificate verification failed.
var errTLSHandshake = errors.New("zkserver: TLS handshake failed")

// negotiateTLS performs a new connection's TLS handshake, if the port mode calls for one. It takes
// at most handshakeTimeout, and closes nc on failure.
func (s *Server) negotiateTLS(ctx context.Context, nc net.Conn, p portMode) (net.Conn, error) {
	if p == plainPort {
		return nc, nil
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	nc = socket.WrapTCP(nc)
	if p == unifiedPort {
		sniffed, isTLS, err := sniff(ctx, nc)
		if err != nil {
			nc.Close()
			return nil, fmt.Errorf("%w: %w", errClientGone, err)
		}
		if nc = sniffed; !isTLS {
			return nc, nil
		}
	}
	s.stats.Handshakes.Add(1)
	defer s.stats.Handshakes.Add(-1)
	secure := tls.Server(nc, s.certs.Server())
	if err := secure.HandshakeContext(ctx); err != nil {
		s.stats.BadHandshakes.Add(1)
		if ctx.Err() != nil {
			s.stats.LateHandshakes.Add(1)
		}
		nc.Close()
		return nil, fmt.Errorf("%w: %w", errTLSHandshake, err)
	}
	return secure, nil
}

// sniff calls certs.SniffTLS, and interrupts it when ctx ends.
func sniff(ctx context.Context, nc net.Conn) (net.Conn, bool, error) {
	defer context.AfterFunc(ctx, func() { nc.SetReadDeadline(time.Unix(1, 0)) })()
	return certs.SniffTLS(nc)
}

// certCheckPeriod is how often certCheckLoop checks for changed certificate files.
const certCheckPeriod = time.Second

// certCheckLoop disconnects clients whose certificates are no longer trusted after the CA file has
// changed. A client that reconnects with a new certificate keeps its session.
func (s *Server) certCheckLoop(ctx context.Context) error {
	if s.certs == nil {
		return nil
	}
	tick := time.NewTicker(certCheckPeriod)
	defer tick.Stop()
	known := s.certs.Current(time.Now())
	var again time.Time // when to check again, for handshakes that were in progress during the change
	for {
		select {
		case <-ctx.Done():
			return nil
		case now := <-tick.C:
			switch current := s.certs.Current(now); {
			case current != known:
				known, again = current, now.Add(handshakeTimeout)
				s.closeUntrusted(known, now)
			case !again.IsZero() && now.After(again):
				again = time.Time{}
				s.closeUntrusted(known, now)
			}
		}
	}
}

func (s *Server) closeUntrusted(config *tls.Config, now time.Time) {
	for _, c := range s.replica.connections() {
		secure, ok := c.nc.(*tls.Conn)
		if !ok {
			continue
		}
		if err := certs.CheckClient(secure.ConnectionState(), config.ClientCAs, now); err != nil {
			c.log.Info().Err(err).Msg("client certificate is no longer trusted")
			c.close(errUntrusted)
		}
	}
}
