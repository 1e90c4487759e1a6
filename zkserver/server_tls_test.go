package zkserver_test

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/certs/certstest"
	"github.com/mwqueue/mw/zkserver/wire"
)

// issue returns a certificate for 127.0.0.1 and its key, as one PEM text.
func issue(t testing.TB, ca *certstest.Issuer, subject pkix.Name) []byte {
	return issueFor(t, ca, subject, net.IPv4(127, 0, 0, 1))
}

// issueFor is like issue, for the given IP address.
func issueFor(t testing.TB, ca *certstest.Issuer, subject pkix.Name, ip net.IP) []byte {
	return certstest.PEM(t, ca.Issue(t, x509.Certificate{Subject: subject, IPAddresses: []net.IP{ip}}))
}

// writeFile writes a file in dir and returns its path.
func writeFile(t testing.TB, dir, name string, text []byte) string {
	t.Helper()
	name = filepath.Join(dir, name)
	if err := os.WriteFile(name, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// tlsConfig returns a server configuration with mutual TLS. The same CA issues the server's and the
// clients' certificates.
func tlsConfig(t testing.TB, ca *certstest.Issuer) zkserver.Config {
	dir := t.TempDir()
	server := writeFile(t, dir, "server.pem", issue(t, ca, pkix.Name{CommonName: "server"}))
	return zkserver.Config{
		Listen: "127.0.0.1:0", Dir: t.TempDir(), X509: true,
		TLS: zkserver.TLS{Listen: "127.0.0.1:0", Cert: server, Key: server, CA: writeFile(t, dir, "ca.pem", ca.PEM()), ClientAuth: tls.RequireAndVerifyClientCert},
	}
}

// dialTLS connects over TLS. The own parameter is the client's certificate and key, or nil.
func dialTLS(t testing.TB, addr net.Addr, ca *certstest.Issuer, own []byte) (*client, error) {
	t.Helper()
	cfg := &tls.Config{RootCAs: ca.Pool()}
	if own != nil {
		pair, err := tls.X509KeyPair(own, own)
		if err != nil {
			t.Fatal(err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	nc, err := tls.Dial("tcp", addr.String(), cfg)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { nc.Close() })
	nc.SetDeadline(time.Now().Add(20 * time.Second))
	return &client{t: t, nc: nc, br: bufio.NewReader(nc)}, nil
}

func TestAClientCertificateIsAnIdentity(t *testing.T) {
	t.Parallel()
	ca := certstest.NewIssuer(t, "ca")
	s := run(t, tlsConfig(t, ca))
	c, err := dialTLS(t, s.TLSAddr(), ca, issue(t, ca, pkix.Name{CommonName: "ann", Organization: []string{"example"}}))
	if err != nil {
		t.Fatal(err)
	}
	if !c.handshake(wire.ConnectRequest{TimeoutMillis: 10_000}) {
		t.Fatal("no session")
	}
	r := c.do(wire.OpWhoAmI, &wire.Empty{}, nil)
	if !bytes.Contains(r.body, []byte("x509")) || !bytes.Contains(r.body, []byte("CN=ann,O=example")) {
		t.Errorf("whoAmI: %q", r.body)
	}
}

func TestAClientWithoutCertificateIsRefused(t *testing.T) {
	t.Parallel()
	ca := certstest.NewIssuer(t, "ca")
	s := run(t, tlsConfig(t, ca))
	for name, own := range map[string][]byte{"none": nil, "of another CA": issue(t, certstest.NewIssuer(t, "other"), pkix.Name{CommonName: "eve"})} {
		c, err := dialTLS(t, s.TLSAddr(), ca, own)
		if err != nil {
			continue // with TLS 1.3 the rejection may instead arrive at the first read
		}
		if b, err := c.br.ReadByte(); err == nil {
			t.Errorf("certificate %s: the server sends %d, want a refusal", name, b)
		}
	}
	// The client may see the rejection before the server counts it.
	for end := time.Now().Add(20 * time.Second); ; <-time.After(time.Millisecond) {
		got := s.Report(0).Counters["unsuccessful_handshake"]
		if got == 2 {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%d failed handshakes are counted, want 2", got)
		}
	}
}

func TestOnePortForClientsWithAndWithoutTLS(t *testing.T) {
	t.Parallel()
	ca := certstest.NewIssuer(t, "ca")
	cfg := tlsConfig(t, ca)
	cfg.TLS.Listen, cfg.TLS.Unify, cfg.TLS.ClientAuth = "", true, tls.NoClientCert
	s := run(t, cfg)
	over, err := dialTLS(t, s.Addr(), ca, nil)
	if err != nil {
		t.Fatal(err)
	}
	nc, err := net.Dial("tcp", s.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	plain := &client{t: t, nc: nc, br: bufio.NewReader(nc)}
	for name, c := range map[string]*client{"TLS": over, "plain": plain} {
		if !c.handshake(wire.ConnectRequest{TimeoutMillis: 10_000}) {
			t.Fatalf("no session over %s", name)
		}
	}
	plain.create("/a", "", 0)
	over.exists("/a", false)
	if r := s.Report(0); r.Open != 2 || r.OpenTLS != 1 {
		t.Errorf("%d connections, %d over TLS, want 2 and 1", r.Open, r.OpenTLS)
	}
}

func TestWithTLSOnlyThereIsNoPlainPort(t *testing.T) {
	t.Parallel()
	cfg := tlsConfig(t, certstest.NewIssuer(t, "ca"))
	cfg.TLS.Only = true
	s := run(t, cfg)
	if s.Addr() != s.TLSAddr() {
		t.Errorf("listens at %v and for TLS at %v", s.Addr(), s.TLSAddr())
	}
	nc, err := net.Dial("tcp", s.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	nc.SetDeadline(time.Now().Add(20 * time.Second))
	nc.Write([]byte("srvr\r\n\r\n"))
	b, _ := bufio.NewReader(nc).ReadString(0)
	if strings.Contains(b, "version") {
		t.Errorf("a word without TLS is answered %q", b)
	}
}

func TestInvalidTLSFileErrorsSuggestRemedy(t *testing.T) {
	t.Parallel()
	ca := certstest.NewIssuer(t, "ca")
	dir := t.TempDir()
	good := writeFile(t, dir, "good.pem", issue(t, ca, pkix.Name{CommonName: "server"}))
	locked := pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte("x")})
	tests := []struct {
		name string
		tls  zkserver.TLS
		want string
	}{
		{"no file", zkserver.TLS{Cert: dir + "/none", Key: good}, "none: no such file"},
		{"key store", zkserver.TLS{Cert: good, Key: writeFile(t, dir, "a.jks", []byte("\xfe\xed\xfe\xed\x00"))}, "it is a Java key store, must be PEM: keytool"},
		{"password", zkserver.TLS{Cert: good, Key: writeFile(t, dir, "locked.pem", locked)}, "has a password: remove it with openssl pkey"},
		{"CA", zkserver.TLS{Cert: good, Key: good, CA: writeFile(t, dir, "ca.p12", []byte("0\x82")), ClientAuth: tls.RequireAndVerifyClientCert}, "it is DER or PKCS12, must be PEM"},
		{"another's key", zkserver.TLS{Cert: writeFile(t, dir, "ca.pem", ca.PEM()), Key: good}, "private key does not match"},
		{"no CA", zkserver.TLS{Cert: good, Key: good, ClientAuth: tls.RequireAndVerifyClientCert}, "needs a CA"},
	}
	for _, tt := range tests {
		tt.tls.Listen = "127.0.0.1:0"
		_, err := zkserver.Open(zkserver.Config{Listen: "127.0.0.1:0", Dir: filepath.Join(dir, "data"), TLS: tt.tls})
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.want)
		}
	}
}

// A CA is replaced when its keys may be compromised, so existing connections must be checked too.
func TestRemovingCADisconnectsItsClients(t *testing.T) {
	t.Parallel()
	before, after := certstest.NewIssuer(t, "before"), certstest.NewIssuer(t, "after")
	cfg := tlsConfig(t, before)
	if err := os.WriteFile(cfg.TLS.CA, slices.Concat(before.PEM(), after.PEM()), 0o600); err != nil {
		t.Fatal(err)
	}
	s := run(t, cfg)
	connect := func(ca *certstest.Issuer, name string) *client {
		c, err := dialTLS(t, s.TLSAddr(), before, issue(t, ca, pkix.Name{CommonName: name}))
		if err != nil {
			t.Fatal(err)
		}
		if !c.handshake(wire.ConnectRequest{TimeoutMillis: 10_000}) {
			t.Fatalf("%s gets no session", name)
		}
		return c
	}
	lost, kept := connect(before, "lost"), connect(after, "kept")
	if err := os.WriteFile(cfg.TLS.CA, after.PEM(), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := lost.br.ReadByte(); err == nil || os.IsTimeout(err) {
		t.Errorf("the client with the old certificate reads %v, want the end of its connection", err)
	}
	kept.do(wire.OpWhoAmI, &wire.Empty{}, nil)
}

func TestOnlyListedCipherSuitesAreAccepted(t *testing.T) {
	t.Parallel()
	ca := certstest.NewIssuer(t, "ca")
	for _, tt := range []struct {
		suites []uint16
		want   bool
	}{
		{[]uint16{tls.TLS_AES_128_GCM_SHA256, tls.TLS_CHACHA20_POLY1305_SHA256}, true},
		{[]uint16{tls.TLS_AES_256_GCM_SHA384}, false}, // Package tls selects one of the other two.
	} {
		cfg := tlsConfig(t, ca)
		cfg.TLS.CipherSuites = tt.suites
		c, err := dialTLS(t, run(t, cfg).TLSAddr(), ca, issue(t, ca, pkix.Name{CommonName: "ann"}))
		if err == nil {
			c.nc.Write([]byte("srvr")) // With TLS 1.3, the rejection arrives at the first read.
			_, err = c.br.ReadByte()
		}
		if (err == nil) != tt.want {
			t.Errorf("suites %x: got the error %v", tt.suites, err)
		}
	}
}
