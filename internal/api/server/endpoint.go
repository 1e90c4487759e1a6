package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/inventory"
)

// publishEndpoint announces the API's address to workers until ctx is done.
func (s *Server) publishEndpoint(ctx context.Context) {
	for pause := (coordinator.Backoff{First: 50 * time.Millisecond, Most: 5 * time.Second}); ; {
		session, err := s.sessions.Session(ctx)
		if err == nil {
			local := session.LocalAddr()
			err = inventory.PublishEndpoint(ctx, session, func() inventory.Endpoint { return s.describeEndpoint(local) })
		}
		if pause.Wait(ctx) != nil {
			return
		}
		s.cfg.Log.Debug().Err(err).Msg("publishing the API's address again")
	}
}

// describeEndpoint returns the server's record, given the local address of its connection to ZooKeeper.
func (s *Server) describeEndpoint(local net.Addr) inventory.Endpoint {
	r := inventory.Endpoint{IndependentKeys: true}
	scheme, chain := "http://", certificateChain(s.cfg.TLS)
	var leaf *x509.Certificate
	if len(chain) > 0 {
		scheme = "https://"
		leaf, _ = x509.ParseCertificate(chain[0]) // It was parsed when it was loaded.
		r.CA = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: chain[len(chain)-1]}))
		if s.cfg.CA != nil {
			r.CA = string(s.cfg.CA())
		}
	}
	host, port, _ := net.SplitHostPort(s.cfg.Listener.Addr().String())
	candidates := []string{host}
	if net.ParseIP(host).IsUnspecified() {
		candidates[0], _ = os.Hostname()
		if addr, ok := local.(*net.TCPAddr); ok && !addr.IP.IsLoopback() {
			candidates = slices.Insert(candidates, 0, addr.IP.String())
		}
	}
	chosen := s.cfg.Advertise
	if chosen == "" {
		chosen = chooseHost(candidates, leaf)
	}
	if r.URL = scheme + net.JoinHostPort(chosen, port); isLoopback(host) || isLoopback(chosen) {
		r.Network = inventory.LocalNetwork()
	}
	if isLoopback(host) && isLoopback(chosen) {
		r.Pin = Pin(s.cfg.Pinned)
	}
	return r
}

// certificateChain returns the certificates that a server presents, or nil if it does not use TLS.
func certificateChain(cfg *tls.Config) [][]byte {
	hello := new(tls.ClientHelloInfo)
	if cfg != nil && cfg.GetConfigForClient != nil {
		cfg, _ = cfg.GetConfigForClient(hello)
	}
	switch {
	case cfg == nil:
	case cfg.GetCertificate != nil:
		if cert, err := cfg.GetCertificate(hello); err == nil && cert != nil {
			return cert.Certificate
		}
	case len(cfg.Certificates) > 0:
		return cfg.Certificates[0].Certificate
	}
	return nil
}

// chooseHost returns the first candidate for which the certificate is valid, or else one of the certificate's
// own names. The certificate is nil for plain HTTP.
func chooseHost(candidates []string, cert *x509.Certificate) string {
	if cert == nil {
		return candidates[0]
	}
	names := slices.Clone(candidates)
	for _, ip := range cert.IPAddresses {
		names = append(names, ip.String())
	}
	names = slices.DeleteFunc(append(names, cert.DNSNames...), func(name string) bool {
		return strings.Contains(name, "*") || cert.VerifyHostname(name) != nil
	})
	if len(names) == 0 {
		return candidates[0]
	}
	sameReach := func(name string) bool { return isLoopback(name) == isLoopback(candidates[0]) }
	return names[max(0, slices.IndexFunc(names, sameReach))]
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
