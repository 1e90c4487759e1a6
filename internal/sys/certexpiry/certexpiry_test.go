package certexpiry

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/certs/certstest"
)

func TestWatchWarnsDailyUntilRenewal(t *testing.T) {
	path := filepath.Join(t.TempDir(), "cert.pem")
	synctest.Test(t, func(t *testing.T) {
		ca := certstest.NewIssuer(t, "ca")
		renew := func() { // the certificate is valid for one day, of which 23 hours remain
			if err := os.WriteFile(path, certstest.PEM(t, ca.Issue(t, certstest.Named("w1"))), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		renew()
		var log lockedBuffer
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go Watch(ctx, zerolog.New(&log), path, "", path, path+".missing")
		after := func(hours time.Duration, wantWarnings, wantErrors int) {
			t.Helper()
			time.Sleep(hours * time.Hour)
			synctest.Wait()
			if text := log.String(); strings.Count(text, `"warn"`) != wantWarnings || strings.Count(text, `"error"`) != wantErrors {
				t.Fatalf("want %d warnings and %d errors:\n%s", wantWarnings, wantErrors, text)
			}
		}
		after(16, 0, 0)
		after(6, 1, 0)
		after(2, 1, 1)
		after(24, 1, 2)
		renew()
		after(16, 1, 2)
	})
}

func TestYearLongCertificateIsDueThirtyDaysBeforeExpiry(t *testing.T) {
	issued := time.Unix(0, 0)
	expires := issued.AddDate(1, 0, 0)
	if Due(issued, expires, expires.AddDate(0, 0, -31)) || !Due(issued, expires, expires.AddDate(0, 0, -29)) {
		t.Error("the certificate does not become due 30 days before its expiry")
	}
}

// A lockedBuffer is a buffer that one goroutine writes while another goroutine reads it.
type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(data []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(data)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}
