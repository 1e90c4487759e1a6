package access

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"strings"
	"testing"
	"time"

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

func TestAPICertificatesSuitAppleForTheLifeOfTheFile(t *testing.T) {
	a, now := newAuthority(t, X509), time.Now()
	for _, role := range []task.Role{task.RoleMaster, task.RoleServer} {
		text, err := a.Issue(Request{Role: role, Name: "m1", Until: now.AddDate(10, 0, 0)})
		if err != nil {
			t.Fatal(err)
		}
		f, err := Parse("file", text)
		if err != nil {
			t.Fatal(err)
		}
		trusted := x509.NewCertPool()
		trusted.AppendCertsFromPEM(f.CACertificates())
		for at := now; at.Before(f.Expires); at = at.AddDate(0, 0, 29) {
			cert, ok := f.apiCertificateAt(at)
			_, err := cert.Leaf.Verify(x509.VerifyOptions{DNSName: "m1", Roots: trusted, CurrentTime: at})
			days := cert.Leaf.NotAfter.Sub(cert.Leaf.NotBefore).Hours() / 24
			if !ok || err != nil || days > 825 || cert.Leaf.NotAfter.After(f.Expires) {
				t.Fatalf("%s at %v: the certificate has %.0f days, until %v: %v", role, at, days, cert.Leaf.NotAfter, err)
			}
		}
	}
}

// rotate completes a rotation, and returns the CA certificates that a client gets afterwards.
func rotate(t *testing.T, a *Authority) []byte {
	if err := errors.Join(a.Rotate(), a.Finish()); err != nil {
		t.Fatal(err)
	}
	return issue(t, a, task.RoleClient, "laptop").CACertificates()
}

func TestCAFileSharesACertificateWithALongChain(t *testing.T) {
	a := newAuthority(t, X509)
	rotate(t, a)
	ca := rotate(t, a)
	cert, _ := issue(t, a, task.RoleMaster, "m1").APICertificate()
	if !bytes.Contains(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[1]})) {
		t.Error("the CA file lacks the issuer of the API's certificate")
	}
}

// Apache ZooKeeper presents every block whose type contains the word CERTIFICATE.
func TestServerFileHidesAPICertificatesFromApacheZooKeeper(t *testing.T) {
	a := newAuthority(t, X509)
	rotate(t, a)
	rotate(t, a)
	text, err := a.Issue(Request{Role: task.RoleServer, Name: "s1", Until: time.Now().AddDate(10, 0, 0)})
	if err != nil {
		t.Fatal(err)
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" && strings.Contains(block.Type, "CERTIFICATE") {
			t.Errorf("Apache ZooKeeper would present the block %q", block.Type)
		}
	}
}
