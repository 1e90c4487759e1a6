package bench

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// measureSync measures the latency of appending a small block to a file and syncing it. The server
// pays this cost at least once per group commit.
func measureSync(ctx context.Context, dir string) (Latency, error) {
	f, err := os.Create(filepath.Join(dir, "sync"))
	if err != nil {
		return Latency{}, fmt.Errorf("bench: %w", err)
	}
	defer os.Remove(f.Name())
	defer f.Close()
	block := make([]byte, 4096)
	var took []time.Duration
	for range 100 {
		if ctx.Err() != nil {
			return Latency{}, context.Cause(ctx)
		}
		start := time.Now()
		if _, err := f.Write(block); err != nil {
			return Latency{}, fmt.Errorf("bench: %w", err)
		}
		if err := f.Sync(); err != nil {
			return Latency{}, fmt.Errorf("bench: %w", err)
		}
		took = append(took, time.Since(start))
	}
	return newLatency(took), nil
}

// ForkExec measures how fast the machine starts /bin/true without a queue. It runs for two seconds,
// with two concurrent processes per CPU.
func ForkExec(ctx context.Context) (Rate, error) {
	const long = 2 * time.Second
	start := time.Now()
	var count atomic.Int64
	g, running := errgroup.WithContext(ctx)
	for range 2 * runtime.GOMAXPROCS(0) {
		g.Go(func() error {
			for time.Since(start) < long {
				if err := exec.CommandContext(running, "/bin/true").Run(); err != nil {
					return err
				}
				count.Add(1)
			}
			return nil
		})
	}
	err := g.Wait()
	if ctx.Err() != nil {
		return Rate{}, context.Cause(ctx)
	}
	if err != nil {
		return Rate{}, fmt.Errorf("bench: run /bin/true: %w", err)
	}
	return Rate{Count: int(count.Load()), Took: time.Since(start)}, nil
}
