package main

import (
	"context"
	"math/rand/v2"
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
	tasks, err := submitAll(ctx, q, n, batch)
	if err != nil {
		return 0, err
	}
	if err := q.finish(ctx); err != nil {
		return 0, err
	}
	return float64(tasks) / time.Since(start).Seconds(), nil
}

// submitAll submits as many whole batches as fit into n tasks, and returns the number of tasks.
func submitAll(ctx context.Context, q queue, n, batch int) (int, error) {
	var begun atomic.Int64
	return n / batch * batch, concurrently(ctx, submitters, func(ctx context.Context) error {
		for begun.Add(int64(batch)) <= int64(n) {
			if err := q.submit(ctx, batch); err != nil {
				return err
			}
		}
		return nil
	})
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
		d, err := timeTask(ctx, q)
		if err != nil {
			return 0, 0, err
		}
		took = append(took, d)
	}
	p50, p99 = percentiles(took)
	return p50, p99, nil
}

// pacedLatency is like [latency], but starts 100 tasks per second for five seconds. A queue that needs more than
// 10 ms per task runs fewer tasks.
func pacedLatency(ctx context.Context, q queue) (p50, p99 time.Duration, err error) {
	const interval, long = 10 * time.Millisecond, 5 * time.Second
	var took []time.Duration
	began := time.Now()
	for due := time.Duration(0); max(due, time.Since(began)) < long; due += interval {
		// Without the jitter, the tasks would always meet or always miss a periodic pause of the machine.
		if err := sleep(ctx, time.Until(began.Add(due+rand.N(interval/2)))); err != nil {
			return 0, 0, err
		}
		d, err := timeTask(ctx, q)
		if err != nil {
			return 0, 0, err
		}
		took = append(took, d)
	}
	p50, p99 = percentiles(took)
	return p50, p99, nil
}

// timeTask runs one task and returns the time from its submit to its completion.
func timeTask(ctx context.Context, q queue) (time.Duration, error) {
	start := time.Now()
	if err := q.submit(ctx, 1); err != nil {
		return 0, err
	}
	err := q.finish(ctx)
	return time.Since(start), err
}

// percentiles sorts the durations and returns their p50 and p99.
func percentiles(took []time.Duration) (p50, p99 time.Duration) {
	slices.Sort(took)
	return took[len(took)/2], took[len(took)*99/100]
}
