package soak

import (
	"context"
	"flag"
	"math/rand/v2"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"testing"
	"time"
)

var (
	duration = flag.Duration("duration", 0, "run the soak test for this long")
	seed     = flag.Uint64("seed", 0, "the seed of the scenarios and faults (default: random)")
	interval = flag.Duration("interval", 2*time.Second, "the time between the starts of two scenarios")
	binary   = flag.String("mw", "../../../bin/mw", "the mw executable")
)

// patience limits every wait. It is long because the machine may be overloaded.
const patience = 5 * time.Minute

func TestSoak(t *testing.T) {
	if *duration == 0 {
		t.Skip("the soak test needs a duration, such as -args -duration 1h")
	}
	if deadline, ok := t.Deadline(); ok && time.Until(deadline) < *duration+patience {
		t.Fatal("go test would time out and leave the cluster running; pass -timeout 0")
	}
	if *seed == 0 {
		*seed = rand.Uint64()
	}
	t.Logf("seed %d", *seed)

	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c := startCluster(ctx, t)
	load := newLoad(ctx, t, c)
	usage := newUsage(c)

	// The end of the period stops new scenarios and faults. Those that have begun still finish.
	period, cancel := context.WithTimeout(ctx, *duration)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { load.run(ctx, period, rand.New(rand.NewPCG(*seed, 1))) })
	wg.Go(func() { injectFaults(ctx, period, t, c, rand.New(rand.NewPCG(*seed, 2))) })
	wg.Go(func() { usage.record(period, t, *duration/120) })
	wg.Wait()
	if ctx.Err() != nil {
		t.Fatal("interrupted")
	}

	load.check(ctx)
	usage.check(t, *duration >= time.Hour)
}

// sleep waits for d. It returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// retry calls try once per second until it succeeds. If ctx ends or [patience] runs out first, retry
// returns the last error.
func retry(ctx context.Context, try func() error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		if err := try(); err == nil || !sleep(ctx, time.Second) {
			return err
		}
	}
}
