package peers

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/certs"
	"github.com/mwqueue/mw/zkserver/certs/certstest"
	"github.com/mwqueue/mw/zkserver/ensemble"
)

// DialPlain and TakePlain each allow plaintext in only one direction.
func TestPlaintextIsAllowedPerDirection(t *testing.T) {
	plain, other := net.Pipe()
	defer plain.Close()
	defer other.Close()
	m := ensemble.Member{Number: 2, Address: "zk2:2888"}
	for _, tt := range []struct {
		cfg          TLS
		dialed, came bool
	}{
		{TLS{}, false, false},
		{TLS{TakePlain: true}, false, true},
		{TLS{DialPlain: true}, true, false},
	} {
		p := &verifier{cfg: tt.cfg}
		if got := p.verify(m, plain) == nil; got != tt.dialed {
			t.Errorf("%+v: outgoing plaintext allowed = %v", tt.cfg, got)
		}
		if got := p.verify(m, &acceptedConn{Conn: plain, verifier: p, inner: plain}) == nil; got != tt.came {
			t.Errorf("%+v: incoming plaintext allowed = %v", tt.cfg, got)
		}
	}
}

// A worker's certificate allows only client authentication, so it is not valid for a member. If
// plaintext is allowed, such a certificate only causes a warning.
func TestWorkerCertificateIsRejected(t *testing.T) {
	ca := certstest.NewIssuer(t, "ca")
	member := ca.Issue(t, certstest.Named("member"))
	worker := ca.Issue(t, x509.Certificate{Subject: pkix.Name{CommonName: "worker"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	file := filepath.Join(t.TempDir(), "member.pem")
	if err := os.WriteFile(file, append(certstest.PEM(t, member), ca.PEM()...), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name  string
		shown tls.Certificate
		cfg   TLS
		want  string // substring of the expected error; empty for success
		warns bool
	}{
		{"member", member, TLS{}, "", false},
		{"worker", worker, TLS{}, "its certificate (CN=worker) is invalid", false},
		{"worker with plaintext allowed", worker, TLS{TakePlain: true}, "", true},
	} {
		tt.cfg.Cert, tt.cfg.Key, tt.cfg.CA, tt.cfg.AnyName = file, file, file, true
		r, err := certs.Open(certs.Files{Cert: file, Key: file, CA: file}, &tls.Config{ClientAuth: tls.RequestClientCert, MinVersion: tls.VersionTLS13}, zerolog.Nop())
		if err != nil {
			t.Fatal(err)
		}
		var log bytes.Buffer
		v := &verifier{cfg: tt.cfg, certs: r, log: zerolog.New(&log)}
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			tls.Client(far, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{tt.shown}}).Write([]byte("x"))
		}()
		c := &acceptedConn{Conn: near, verifier: v}
		if _, err := c.Read(make([]byte, 1)); err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		err = v.verify(ensemble.Member{Number: 2, Address: "zk2:2888"}, c)
		if (err != nil) != (tt.want != "") || err != nil && !strings.Contains(err.Error(), tt.want) || (log.Len() > 0) != tt.warns {
			t.Errorf("%s: %v, log %q; want %q", tt.name, err, log.String(), tt.want)
		}
		near.Close()
	}
}

// Removing a CA closes the established connections that depend on it, because the CA's key may be
// compromised.
func TestRemovingCAClosesConnections(t *testing.T) {
	t.Parallel()
	before, after := certstest.NewIssuer(t, "before"), certstest.NewIssuer(t, "after")
	own, cas := filepath.Join(t.TempDir(), "own.pem"), filepath.Join(t.TempDir(), "cas.pem")
	trust := func(text []byte) {
		if err := os.WriteFile(cas, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(own, certstest.PEM(t, after.Issue(t, certstest.Named("own"))), 0o600); err != nil {
		t.Fatal(err)
	}
	trust(append(before.PEM(), after.PEM()...))
	r, err := certs.Open(certs.Files{Cert: own, Key: own, CA: cas}, &tls.Config{ClientAuth: tls.RequestClientCert, MinVersion: tls.VersionTLS13}, zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	v := &verifier{cfg: TLS{Cert: own, Key: own, CA: cas, AnyName: true}, certs: r}
	connect := func(ca *certstest.Issuer) net.Conn {
		near, far := net.Pipe()
		t.Cleanup(func() { near.Close(); far.Close() })
		member := tls.Client(far, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{ca.Issue(t, certstest.Named("member"))}})
		go func() { // exits when the "near" connection is closed
			for err := error(nil); err == nil; <-time.After(10 * time.Millisecond) {
				_, err = member.Write([]byte("x"))
			}
		}()
		c := &acceptedConn{Conn: near, verifier: v}
		if _, err := c.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		if err := v.verify(ensemble.Member{Number: 2, Address: "zk2:2888"}, c); err != nil {
			t.Fatal(err)
		}
		return c
	}
	lost, kept := connect(before), connect(after)
	trust(after.PEM())
	for err == nil {
		_, err = lost.Read(make([]byte, 1))
	}
	if !strings.Contains(err.Error(), "its certificate (CN=member) is invalid") {
		t.Errorf("the member with the old certificate: %v", err)
	}
	if _, err := kept.Read(make([]byte, 1)); err != nil {
		t.Errorf("the member with the new certificate: %v", err)
	}
}
