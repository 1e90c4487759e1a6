package access

import (
	"crypto/x509"
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestEarlierCAsVerifyTheAPIAfterRotations(t *testing.T) {
	a := newAuthority(t, X509)
	var earlier []*x509.Certificate
	for i := range 2 * maxLinks {
		earlier = append(earlier, a.root)
		if err := []func() error{a.Rotate, a.Finish}[i%2](); err != nil {
			t.Fatal(err)
		}
		text, err := a.Encode()
		if err == nil {
			a, err = parseAuthority(text)
		}
		if err != nil {
			t.Fatal(err)
		}
		f := issue(t, a, []task.Role{task.RoleMaster, task.RoleServer}[i/2%2], "m1")
		if !a.rotating && len(f.roots)+len(f.certs) != 2 {
			t.Errorf("step %d: the file still uses an earlier CA within the cluster", i)
		}
		cert, _ := f.APICertificate()
		presented := x509.NewCertPool()
		for _, der := range cert.Certificate[1:] {
			c, _ := x509.ParseCertificate(der)
			presented.AddCert(c)
		}
		for _, root := range []*x509.Certificate{earlier[0], earlier[i], a.root} {
			trusted := x509.NewCertPool()
			trusted.AddCert(root)
			if _, err := cert.Leaf.Verify(x509.VerifyOptions{DNSName: "m1", Roots: trusted, Intermediates: presented}); err != nil {
				t.Errorf("step %d: %v", i, err)
			}
		}
	}
}
