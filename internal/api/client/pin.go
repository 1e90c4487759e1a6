package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"

	"github.com/mwqueue/mw/internal/api"
)

// pin makes a transport for http URLs use TLS, and accept only the given PEM certificates.
func pin(t *http.Transport, certificates string) {
	cfg := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: api.PinnedName}
	cfg.RootCAs.AppendCertsFromPEM([]byte(certificates)) // With an invalid pin, no master is accepted.
	dial, timeout := t.DialContext, t.TLSHandshakeTimeout
	t.Proxy = nil
	t.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		secure := tls.Client(conn, cfg)
		if err := secure.HandshakeContext(ctx); err != nil {
			conn.Close()
			// Callers retry a failed dial, which is right, because the master may return.
			return nil, &net.OpError{Op: "dial", Net: network, Addr: conn.RemoteAddr(), Err: fmt.Errorf("cannot verify that the port belongs to the master: %v", err)}
		}
		return secure, nil
	}
}
