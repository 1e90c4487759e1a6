package foreground

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// A signal must end the wait even if the output's reader has stopped reading.
func TestBlockedWriteIsAbandonedAfterCancel(t *testing.T) {
	written := errors.New("written")
	tests := []struct {
		name string
		took time.Duration // duration of the write
		want error
		at   time.Duration
	}{
		{name: "before", took: time.Second, want: written, at: time.Second},
		{name: "soon after", took: 5*time.Second + writeGrace/2, want: written, at: 5*time.Second + writeGrace/2},
		{name: "blocked", took: time.Hour, want: errUnanswered, at: 5*time.Second + writeGrace},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, leave := context.WithCancelCause(t.Context())
				defer leave(nil)
				time.AfterFunc(5*time.Second, func() { leave(errUnanswered) })
				start := time.Now()
				err := runUntilCancelled(ctx, func() error {
					time.Sleep(tt.took)
					return written
				})
				if err != tt.want || time.Since(start) != tt.at {
					t.Errorf("ended with %v after %s, want %v after %s", err, time.Since(start), tt.want, tt.at)
				}
				time.Sleep(time.Hour) // Let the abandoned write finish.
			})
		})
	}
}
