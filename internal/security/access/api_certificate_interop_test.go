package access

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/reference"
)

// Debian's wget uses GnuTLS, and its curl uses OpenSSL.
func TestInteropAPICertificateAfterRotations(t *testing.T) {
	reference.Interop(t)
	reference.Install(t, "/usr/bin/wget", "wget")
	reference.Install(t, "/usr/bin/curl", "curl")
	a := newAuthority(t, X509)
	first := issue(t, a, task.RoleClient, "laptop").CACertificates()
	for rotations := 1; rotations <= 4; rotations++ {
		current := rotate(t, a)
		cert, _ := issue(t, a, task.RoleMaster, "m1").APICertificate()
		for _, cert := range []tls.Certificate{cert, issue(t, a, task.RoleServer, "s1").AgentCertificate()} {
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			server.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
			server.StartTLS()
			t.Cleanup(server.Close)
			for name, ca := range map[string][]byte{"first": first, "current": current} {
				path := filepath.Join(t.TempDir(), "ca.pem")
				if err := os.WriteFile(path, ca, 0o644); err != nil {
					t.Fatal(err)
				}
				for _, client := range []*exec.Cmd{
					exec.Command("/usr/bin/wget", "--no-proxy", "-O-", "--ca-certificate", path, server.URL),
					exec.Command("/usr/bin/curl", "--noproxy", "*", "-fsS", "--cacert", path, server.URL),
				} {
					if out, err := client.CombinedOutput(); err != nil {
						t.Errorf("%s: %s with the %s CA after %d rotations: %v\n%s", cert.Leaf.Subject, client.Path, name, rotations, err, out)
					}
				}
			}
		}
	}
}
