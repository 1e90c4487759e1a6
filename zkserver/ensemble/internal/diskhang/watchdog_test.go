package diskhang

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// A goroutine may hang for reasons other than the disk, which must not be reported as a disk
// failure. The error must include the cause of the cancellation.
func TestHungGoroutineIsNotDiskFailure(t *testing.T) {
	failed := errors.New("failed")
	for _, tt := range []struct {
		ends time.Duration // time from the cancellation to the goroutine's exit
		want error
	}{{time.Second, failed}, {limit + grace/2, failed}, {2 * limit, ErrHangs}} {
		synctest.Test(t, func(t *testing.T) {
			threads, cancel := context.WithCancelCause(t.Context())
			cancel(failed)
			w := &Watch{Behind: func() bool { return false }}
			err := w.Wait(threads, cancel, func() error {
				time.Sleep(tt.ends)
				return failed
			})
			if !errors.Is(err, tt.want) || !errors.Is(err, failed) || errors.Is(err, ErrDisk) {
				t.Errorf("a thread ended after %v: %v", tt.ends, err)
			}
			time.Sleep(tt.ends) // lets the abandoned goroutine exit
		})
	}
}
