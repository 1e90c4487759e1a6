package connect

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/api/client"
)

// A rotationWatch notices that the cluster's authority has been rotated. The master's certificate then chains
// to the trusted CA through a cross-signed successor.
type rotationWatch struct{ seen atomic.Bool }

func isClusterCA(c *x509.Certificate) bool {
	return strings.HasPrefix(c.Subject.CommonName, "mw authority ")
}

// inspect is a [tls.Config].VerifyConnection function that accepts every verified connection.
func (w *rotationWatch) inspect(state tls.ConnectionState) error {
	for _, chain := range state.VerifiedChains {
		issuer, trusted := chain[min(1, len(chain)-1)], chain[len(chain)-1]
		if isClusterCA(issuer) && !bytes.Equal(issuer.RawSubjectPublicKeyInfo, trusted.RawSubjectPublicKeyInfo) {
			w.seen.Store(true)
		}
	}
	return nil
}

// updateLogin stores the current CA in the login file, so that certificates from before the rotation are no longer
// trusted. After a failure, the old CA still works, and the next command tries again.
func (w *rotationWatch) updateLogin(ctx context.Context, api *client.Client, used Login) {
	if !w.seen.Load() || used.CA == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	current, err := api.Authority(ctx)
	if err == nil && current != "" {
		replaceCA(LoginPath(), used, current)
	}
}

// replaceCA stores the cluster's current CA in a login file, if the file still has the login that was used. It keeps a
// symbolic link, because root's login on a server links to the file in which "mw cluster" stores each new token.
func replaceCA(path string, used Login, current string) {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return
	}
	stored, _ := ReadLogin(path)
	if stored.URL != used.URL || stored.CA != used.CA {
		return
	}
	if stored.CA = otherCAs(stored.CA) + current; stored.CA != used.CA {
		_ = stored.Save(path)
	}
}

// otherCAs returns the PEM certificates that are not from a cluster's authority.
func otherCAs(bundle string) string {
	var others []byte
	for block, rest := pem.Decode([]byte(bundle)); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil && !isClusterCA(c) {
			others = append(others, pem.EncodeToMemory(block)...)
		}
	}
	return string(others)
}
