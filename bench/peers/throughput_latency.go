package main

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	submitters = 16
	slots      = 10
	batchSize  = 100
)

// warm runs a few tasks to warm up connections and caches.
func warm(ctx context.Context, q queue) error {
	for range 30 {
		if err := q.submit(ctx, 1); err != nil {
			return err
		}
		if err := q.finish(ctx); err != nil {
			return err
		}
	}
	return nil
}

// throughput submits n tasks in batches and returns tasks per second, measured from the first
// submit until the last task is done.
func throughput(ctx context.Context, q queue, n, batch int) (float64, error) {
	start := time.Now()
	var begun atomic.Int64
	err := concurrently(ctx, submitters, func(ctx context.Context) error {
		for begun.Add(int64(batch)) <= int64(n) {
			if err := q.submit(ctx, batch); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	if err := q.finish(ctx); err != nil {
		return 0, err
	}
	return float64(n/batch*batch) / time.Since(start).Seconds(), nil
}

// concurrently calls f on n goroutines, and returns the first error.
func concurrently(ctx context.Context, n int, f func(context.Context) error) error {
	g, ctx := errgroup.WithContext(ctx)
	for range n {
		g.Go(func() error { return f(ctx) })
	}
	return g.Wait()
}

// latency runs up to n tasks, one at a time and for at most four seconds, and returns the p50 and
// p99 time from submit to completion.
func latency(ctx context.Context, q queue, n int) (p50, p99 time.Duration, err error) {
	const long = 4 * time.Second
	var took []time.Duration
	for began := time.Now(); len(took) < n && time.Since(began) < long; {
		start := time.Now()
		if err := q.submit(ctx, 1); err != nil {
			return 0, 0, err
		}
		if err := q.finish(ctx); err != nil {
			return 0, 0, err
		}
		took = append(took, time.Since(start))
	}
	slices.Sort(took)
	return took[len(took)/2], took[len(took)*99/100], nil
}
