package submit

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchSlotsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := newWatchSlots(2)
		for range 2 {
			if !slots.take(t.Context()) {
				t.Fatal("take = false with a free slot, want true")
			}
		}
		start := time.Now()
		if slots.take(t.Context()) {
			t.Fatal("take = true with both slots in use, want false")
		}
		if got := time.Since(start); got != time.Second {
			t.Errorf("take gave up after %v, want 1s", got)
		}
		slots.release()
		if !slots.take(t.Context()) {
			t.Error("take = false after a release, want true")
		}
	})
}

func TestWatchSlotsAreFIFO(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := newWatchSlots(1)
		slots.take(t.Context())
		var first, second atomic.Bool
		go func() { first.Store(slots.take(t.Context())) }()
		synctest.Wait()
		go func() { second.Store(slots.take(t.Context())) }()
		synctest.Wait()
		slots.release()
		synctest.Wait()
		if !first.Load() || second.Load() {
			t.Errorf("got a watch: first %v, second %v, want true, false", first.Load(), second.Load())
		}
	})
}

func TestTakeEndsWithContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := newWatchSlots(1)
		slots.take(t.Context())
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if slots.take(ctx) {
			t.Error("take = true with no free slot, want false")
		}
	})
}

func TestPollIntervalGrowsWithHandles(t *testing.T) {
	for n, want := range map[int64]time.Duration{1: time.Second, 1000: time.Second, 50_000: 50 * time.Second} {
		if got := pollInterval(n); got != want {
			t.Errorf("pollInterval(%d) = %v, want %v", n, got, want)
		}
	}
}
