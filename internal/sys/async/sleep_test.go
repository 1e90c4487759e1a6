package async

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cause := errors.New("cause")
		ctx, cancel := context.WithTimeoutCause(t.Context(), 3*time.Second, cause)
		defer cancel()
		for i, step := range []struct {
			d, took time.Duration
			want    error
		}{
			{-time.Second, 0, nil},
			{time.Second, time.Second, nil},
			{time.Minute, 2 * time.Second, cause},
			{0, 0, cause},
		} {
			start := time.Now()
			if err := Sleep(ctx, step.d); err != step.want || time.Since(start) != step.took {
				t.Errorf("step %d: got %v after %v, want %v after %v", i, err, time.Since(start), step.want, step.took)
			}
		}
	})
}
