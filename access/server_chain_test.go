package access

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/certs"
	"github.com/rs/zerolog"
)

func TestEarlierCAsVerifyAServerAfterRotations(t *testing.T) {
	a := newAuthority(t, X509)
	first := a.root
	for step := range 2 * maxLinks {
		if err := []func() error{a.Rotate, a.Finish}[step%2](); err != nil {
			t.Fatal(err)
		}
		client := issue(t, a, task.RoleClient, "laptop")
		for verifiesClients, promisedRotations := range map[bool]int{false: maxLinks, true: 7} {
			var chain []*x509.Certificate
			options := x509.VerifyOptions{DNSName: "s1", Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
			options.Roots.AddCert(first)
			for _, der := range serverCertificate(t, a, verifiesClients).Certificate {
				c, _ := x509.ParseCertificate(der)
				chain = append(chain, c)
				options.Intermediates.AddCert(c)
			}
			if _, err := chain[0].Verify(options); err != nil && step/2 < promisedRotations {
				t.Errorf("step %d, with the first CA: %v", step, err)
			}
			if err := client.checkServer(chain); err != nil {
				t.Errorf("step %d, with a current access file: %v", step, err)
			}
			if verifiesClients && len(chain) > 10 {
				t.Errorf("step %d: Java rejects a chain of %d certificates", step, len(chain))
			}
		}
	}
}

// serverCertificate returns the certificate that a server presents with a new access file. ZooKeeper's ports verify
// their clients, and the agent's port does not.
func serverCertificate(t *testing.T, a *Authority, verifiesClients bool) tls.Certificate {
	t.Helper()
	text, err := a.Issue(Request{Role: task.RoleServer, Name: "s1", Until: time.Now().AddDate(1, 0, 0)})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "access")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	files := certs.Files{Cert: path, Key: path}
	if verifiesClients {
		files.CA = path
	}
	r, err := certs.Open(files, new(tls.Config), zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	return r.Current(time.Now()).Certificates[0]
}
