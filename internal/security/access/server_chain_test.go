package access

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/certs"
)

func TestFirstCAVerifiesTheAgentAfterRotations(t *testing.T) {
	const promisedRotations = 6
	a := newAuthority(t, X509)
	first := a.root
	for step := range 2 * maxLinks {
		if err := []func() error{a.Rotate, a.Finish}[step%2](); err != nil {
			t.Fatal(err)
		}
		client, server := issue(t, a, task.RoleClient, "laptop"), issue(t, a, task.RoleServer, "s1")
		chain := parseChain(t, server.AgentCertificate())
		options := x509.VerifyOptions{DNSName: "s1", Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
		options.Roots.AddCert(first)
		for _, c := range chain[1:] {
			options.Intermediates.AddCert(c)
		}
		if _, err := chain[0].Verify(options); err != nil && step/2 < promisedRotations {
			t.Errorf("step %d, with the first CA: %v", step, err)
		}
		if err := client.checkServer(chain); err != nil {
			t.Errorf("step %d, with a current access file: %v", step, err)
		}
		if len(chain) > 10 {
			t.Errorf("step %d: Java rejects a chain of %d certificates", step, len(chain))
		}
	}
}

// With links, a revoked file would get another exit code, and GnuTLS would reject the chain with the current CA.
func TestZooKeeperPortsPresentNoLinks(t *testing.T) {
	a := newAuthority(t, X509)
	revoked := issue(t, a, task.RoleClient, "laptop")
	rotate(t, a)
	text, err := a.Issue(Request{Role: task.RoleServer, Name: "s1", Until: time.Now().AddDate(1, 0, 0)})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "access")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	r, err := certs.Open(certs.Files{Cert: path, Key: path, CA: path}, new(tls.Config), zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	if err := revoked.checkServer(parseChain(t, r.Current(time.Now()).Certificates[0])); !errors.Is(err, ErrStranger) {
		t.Errorf("got %v, want %v", err, ErrStranger)
	}
}

func parseChain(t *testing.T, cert tls.Certificate) (chain []*x509.Certificate) {
	t.Helper()
	for _, der := range cert.Certificate {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatal(err)
		}
		chain = append(chain, c)
	}
	return chain
}
