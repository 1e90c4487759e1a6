package cmdline

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/wal"
)

func TestLoopbackIsThisMachineOnly(t *testing.T) {
	for host, want := range map[string]bool{
		"127.0.0.1": true, "127.9.9.9": true, "::1": true, "localhost": true,
		"": false, "0.0.0.0": false, "::": false, "192.0.2.1": false, "example.org": false,
	} {
		if got := IsLoopback(host); got != want {
			t.Errorf("loopback(%q) = %v, want %v", host, got, want)
		}
	}
}

// A server that starts right after "kill -9" of its predecessor must not fail with "address already
// in use".
func TestStartWaitsForAKilledPredecessor(t *testing.T) {
	tests := []struct {
		name          string
		err           error
		lasts, within time.Duration
		want          error
	}{
		{name: "no conflict"},
		{name: "port", err: syscall.EADDRINUSE, lasts: 10 * time.Millisecond, within: 50 * time.Millisecond},
		{name: "server's directory", err: wal.ErrLocked, lasts: time.Second, within: time.Second},
		{name: "worker's directory", err: worker.ErrInUse, lasts: time.Second, within: time.Second},
		{name: "held by a live process", err: syscall.EADDRINUSE, lasts: time.Hour, within: time.Second, want: syscall.EADDRINUSE},
		{name: "another error", err: fs.ErrPermission, lasts: time.Hour, want: fs.ErrPermission},
	}
	for _, tt := range tests {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			_, err := RetryBind(func(lasts time.Duration) (int, error) {
				if time.Since(began) < lasts {
					return 0, fmt.Errorf("open: %w", tt.err)
				}
				return 1, nil
			}, tt.lasts)
			if took := time.Since(began); !errors.Is(err, tt.want) || took > tt.within {
				t.Errorf("%s: %v after %v, want %v within %v", tt.name, err, took, tt.want, tt.within)
			}
		})
	}
}
