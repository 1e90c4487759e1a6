package doctor

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/certs/certstest"
)

func TestProbeDetectsTLSAndAnonymousAccess(t *testing.T) {
	ca := certstest.NewIssuer(t, "ca")
	open := &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, certstest.Server("server"))}}
	closed := open.Clone()
	closed.ClientAuth, closed.ClientCAs = tls.RequireAndVerifyClientCert, ca.Pool()
	for _, row := range []struct {
		name string
		tls  *tls.Config
		// Expected results: the server uses TLS, answers plaintext, and answers TLS without a
		// client certificate.
		secure, plain, bareTLS bool
	}{
		{"without TLS", nil, false, true, false},
		{"with TLS", open, true, false, true},
		{"with certificates", closed, true, false, false},
	} {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		addr := ln.Addr().String()
		if row.tls != nil {
			ln = tls.NewListener(ln, row.tls)
		}
		defer ln.Close()
		go serveSrvr(ln) // exits when the listener is closed
		if cert := certificateOf(t.Context(), addr); (cert != nil) != row.secure {
			t.Errorf("%s: has the certificate %v", row.name, cert)
		}
		if plain := answersAnonymous(t.Context(), addr, false); plain != row.plain {
			t.Errorf("%s: answers without TLS: %v", row.name, plain)
		}
		if bare := answersAnonymous(t.Context(), addr, true); bare != row.bareTLS {
			t.Errorf("%s: answers by TLS without a certificate: %v", row.name, bare)
		}
		s := Server{At: netip.MustParseAddrPort(addr), Err: io.EOF}
		if s.diagnose(t.Context()); row.secure && s.Err != ErrWantsTLS || !row.secure && s.Err != io.EOF {
			t.Errorf("%s: %v", row.name, s.Err)
		}
	}
}

// serveSrvr responds to the four-letter command "srvr" like a ZooKeeper server.
func serveSrvr(ln net.Listener) {
	for {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		_ = c.SetDeadline(time.Now().Add(5 * time.Second))
		word := make([]byte, 4)
		if _, err := io.ReadFull(c, word); err == nil && string(word) == "srvr" {
			_, _ = io.WriteString(c, "Zookeeper version: 3.8.0")
		}
		_ = c.Close()
	}
}

func TestCertificateOfFailedConnection(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if certificateOf(ctx, "127.0.0.1:1") != nil {
		t.Error("got a certificate from a closed port")
	}
}

func TestGroupByRequirements(t *testing.T) {
	gpu := task.Spec{Needs: task.Amounts{task.GPUs: 1}}
	groups := groupByRequirements([]submit.Task{{ID: "task-0000000004", Spec: gpu}, {ID: "task-0000000003"}, {ID: "task-0000000002", Spec: gpu}})
	want := [][]task.ID{{"task-0000000002", "task-0000000004"}, {"task-0000000003"}}
	if !reflect.DeepEqual(groups, want) {
		t.Errorf("%v, want %v", groups, want)
	}
}
