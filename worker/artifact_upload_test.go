package worker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// At a time limit, an upload may use the time that the worker has reserved for its shutdown.
func TestUploadTimeOfAStoppedAttempt(t *testing.T) {
	for _, tt := range []struct {
		name          string
		stopAt, start time.Duration // the limit is 1h, so the deadline is at 58m50s and the exit at 59m53s
		want          time.Duration // from the start of the upload
	}{
		{"stopped before the upload", time.Minute, 2 * time.Minute, lastUploadTime},
		{"stopped during the upload", time.Minute, 0, time.Minute + 10*time.Second},
		{"deadline before the upload", 3530 * time.Second, 3553 * time.Second, 30 * time.Second},
		{"deadline during the upload", 3530 * time.Second, 3529 * time.Second, 48250 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &Worker{cfg: Config{TimeLimit: time.Hour, StopGrace: 10 * time.Second}}
			w.lifetime.begin(&w.cfg)
			live, stop := context.WithTimeout(t.Context(), tt.stopAt)
			defer stop()
			time.Sleep(tt.start)
			began := time.Now()
			ctx, cancel := w.uploadContext(live, &attempt{})
			defer cancel()
			if <-ctx.Done(); time.Since(began) != tt.want {
				t.Errorf("%s: the upload had %v, want %v", tt.name, time.Since(began), tt.want)
			}
		})
	}
}
