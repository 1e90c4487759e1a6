package main

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/wal"
)

// A server that was started right after "kill -9" of the last one ended with "address already in use".
func TestStartWaitsForAKilledPredecessor(t *testing.T) {
	tests := []struct {
		name          string
		err           error
		lasts, within time.Duration
		want          error
	}{
		{name: "nothing in the way"},
		{name: "port", err: syscall.EADDRINUSE, lasts: 10 * time.Millisecond, within: 50 * time.Millisecond},
		{name: "server's directory", err: wal.ErrLocked, lasts: time.Second, within: time.Second},
		{name: "a process that lives", err: syscall.EADDRINUSE, lasts: time.Hour, within: time.Second, want: syscall.EADDRINUSE},
		{name: "another error", err: fs.ErrPermission, lasts: time.Hour, want: fs.ErrPermission},
	}
	for _, tt := range tests {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			_, err := afterPredecessor(func(lasts time.Duration) (int, error) {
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
