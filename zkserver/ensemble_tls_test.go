package zkserver_test

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/certs/certstest"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A logBuffer collects log output.
type logBuffer struct {
	mu   sync.Mutex // protects text
	text bytes.Buffer
}

func (j *logBuffer) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(p)
}

// wait blocks until a log line contains all of the words.
func (j *logBuffer) wait(t *testing.T, words ...string) {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; <-time.After(10 * time.Millisecond) {
		j.mu.Lock()
		text := j.text.String()
		j.mu.Unlock()
		for line := range strings.Lines(text) {
			if !containsAll(line, words) {
				continue
			}
			return
		}
		if time.Now().After(end) {
			t.Fatalf("no line has all of %q in\n%s", words, text)
		}
	}
}

func containsAll(s string, words []string) bool {
	for _, w := range words {
		if !strings.Contains(s, w) {
			return false
		}
	}
	return true
}

// Both ends must log the rejection. A member whose certificate is replaced with a valid one is
// accepted without a restart.
func TestMemberWithInvalidCertificateIsRejected(t *testing.T) {
	ours, theirs := certstest.NewIssuer(t, "ours"), certstest.NewIssuer(t, "theirs")
	name := func(s string) pkix.Name { return pkix.Name{CommonName: s} }
	tests := []struct {
		name        string
		wrong       []byte // member 3's certificate, or nil
		plain       bool   // member 3 does not use TLS
		wantOthers  []string
		wantMember3 []string
	}{
		{"none", nil, true, []string{"connection refused", "member 3: it does not use TLS"}, []string{"member refused the connection", "it does not use TLS"}},
		{"from another CA", issue(t, theirs, name("zk3")), false, []string{"connection refused", "member 3: its certificate (CN=zk3) is invalid", "unknown authority"}, []string{"member refused the connection", "CN=zk3"}},
		{"for another host", issueFor(t, ours, name("zk9"), net.IPv4(10, 0, 0, 9)), false, []string{"connection refused", "member 3: its certificate (CN=zk9) is invalid", "127.0.0.1"}, []string{"member refused the connection", "CN=zk9"}},
		{"for servers only", certstest.PEM(t, ours.Issue(t, x509.Certificate{
			Subject: name("zk3"), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		})), false, []string{"connection refused", "member 3: its certificate (CN=zk3) is invalid", "key usage"}, []string{"member refused the connection", "CN=zk3"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			ca := writeFile(t, dir, "ca.pem", ours.PEM())
			good, bad := writeFile(t, dir, "good.pem", issue(t, ours, name("good"))), writeFile(t, dir, "bad.pem", tt.wrong)
			var logs []*logBuffer
			e := zktest.NewEnsemble(t, 3, func(cfg *zkserver.Config) {
				logs = append(logs, &logBuffer{})
				cfg.Log = zerolog.New(logs[len(logs)-1])
				cfg.Ensemble.TLS = zkserver.PeerTLS{Cert: good, Key: good, CA: ca}
				if len(logs) == 3 {
					cfg.Ensemble.TLS.Cert, cfg.Ensemble.TLS.Key = bad, bad
					if tt.plain {
						cfg.Ensemble.TLS = zkserver.PeerTLS{}
					}
				}
			})
			logs[0].wait(t, "serving clients")
			logs[1].wait(t, "serving clients")
			logs[0].wait(t, tt.wantOthers...)
			logs[2].wait(t, append(tt.wantMember3, `"member":1`)...)
			logs[0].wait(t, "member not reached", `"member":3`)
			if tt.plain {
				return
			}
			writeFile(t, dir, "bad.pem", issue(t, ours, name("zk3")))
			logs[2].wait(t, "changed certificates in use")
			logs[2].wait(t, "serving clients")
			e.Leader()
		})
	}
}
