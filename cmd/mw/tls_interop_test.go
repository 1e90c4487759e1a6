package main

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver/certs/certstest"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/wire"
)

// Both of mw's ZooKeeper clients can use TLS with Apache ZooKeeper's secureClientPort.
func TestInteropTLSWithApacheZooKeeper(t *testing.T) {
	reference.Need(t)
	certs := filepath.Join(t.TempDir(), "one")
	makeCerts(t, certs)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().String()
	l.Close() // the server binds it again immediately
	_, port, _ := net.SplitHostPort(addr)
	reference.Start(t, "secureClientPort="+port, "secureClientPortAddress=127.0.0.1",
		"serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
		"ssl.keyStore.location="+certs+"-server.pem", "ssl.trustStore.location="+certs+"-ca.pem", "ssl.clientAuth=need")
	files := connect.PEMFiles{CA: certs + "-ca.pem", Cert: certs + "-client.pem"}

	c, err := client.Dial(t.Context(), client.Config{Servers: []string{addr}, Dial: files.Dial})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	who, err := c.WhoAmI(t.Context())
	if want := (wire.ID{Scheme: "x509", ID: "CN=client"}); err != nil || !slices.Contains(who, want) {
		t.Errorf("the server knows the client as %v, %v; want %v among them", who, err, want)
	}

	s, err := coordinator.Connect(t.Context(), coordinator.Config{Servers: []string{addr}, Dial: files.Dial})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := s.Create(t.Context(), "/over-tls", nil, coordinator.Persistent); err != nil {
		t.Error(err)
	}
}

// certsCommand implements the script command "certs NAME", which calls makeCerts.
func certsCommand(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: certs NAME")
	}
	makeCerts(ts, ts.MkAbs(args[0]))
}

// makeCerts creates a CA (NAME-ca.pem) and three certificates with their keys: NAME-server.pem for
// 127.0.0.1, NAME-client.pem, and NAME-elsewhere.pem for a different host name.
func makeCerts(t certstest.T, name string) {
	put := func(part string, text []byte) {
		if err := os.WriteFile(name+"-"+part+".pem", text, 0o600); err != nil {
			t.Fatalf("%v", err)
		}
	}
	ca := certstest.NewIssuer(t, filepath.Base(name))
	put("ca", ca.PEM())
	put("server", certstest.PEM(t, ca.Issue(t, certstest.Server("server"))))
	for _, part := range []string{"client", "elsewhere"} {
		template := certstest.Named(part)
		template.DNSNames = []string{part + ".example"}
		put(part, certstest.PEM(t, ca.Issue(t, template)))
	}
}
