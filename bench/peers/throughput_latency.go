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

// warm runs a few tasks, and at least one per client, to warm up connections and caches.
func warm(ctx context.Context, q *queue) error {
	for i := range max(30, len(q.clients)) {
		if _, err := timeTask(ctx, q, i); err != nil {
			return err
		}
	}
	return nil
}

// throughput submits n empty tasks in batches and returns tasks per second, measured from the first
// submit until the last task is done.
func throughput(ctx context.Context, q *queue, n, batch int) (float64, error) {
	rate, _, err := runTasks(ctx, q, n, batch, taskSpec{})
	return rate, err
}

// runTasks is like [throughput] for any task. It also returns the duration of each submit.
func runTasks(ctx context.Context, q *queue, n, batch int, spec taskSpec) (rate float64, submits []time.Duration, err error) {
	start := time.Now()
	if submits, err = submitAll(ctx, q, n, batch, spec); err != nil {
		return 0, nil, err
	}
	if err := q.finish(ctx); err != nil {
		return 0, nil, err
	}
	return float64(len(submits)*batch) / time.Since(start).Seconds(), submits, nil
}

// submitAll submits as many whole batches as fit into n tasks, and returns the duration of each submit.
func submitAll(ctx context.Context, q *queue, n, batch int, spec taskSpec) ([]time.Duration, error) {
	return timeConcurrently(ctx, q.clients, n/batch, func(ctx context.Context, c client) error {
		return q.submit(ctx, c, batch, spec)
	})
}

// timeConcurrently calls f n times in total, on one goroutine per client, and returns the duration of each call.
func timeConcurrently(ctx context.Context, clients []client, n int, f func(context.Context, client) error) ([]time.Duration, error) {
	took := make([]time.Duration, n)
	var begun atomic.Int64
	g, ctx := errgroup.WithContext(ctx)
	for _, c := range clients {
		g.Go(func() error {
			for i := begun.Add(1) - 1; i < int64(n); i = begun.Add(1) - 1 {
				start := time.Now()
				if err := f(ctx, c); err != nil {
					return err
				}
				took[i] = time.Since(start)
			}
			return nil
		})
	}
	return took, g.Wait()
}

// concurrently calls f on n goroutines, and returns the first error.
func concurrently(ctx context.Context, n int, f func(context.Context) error) error {
	g, ctx := errgroup.WithContext(ctx)
	for range n {
		g.Go(func() error { return f(ctx) })
	}
	return g.Wait()
}

// A taskTimer runs task i of a series on an idle queue, and returns its latency.
type taskTimer func(ctx context.Context, q *queue, i int) (time.Duration, error)

// latency runs up to n tasks, one at a time and for at most four seconds, and returns their p50 and p99 latency.
func latency(ctx context.Context, q *queue, n int, timer taskTimer) (p50, p99 time.Duration, err error) {
	const long = 4 * time.Second
	var took []time.Duration
	for began := time.Now(); len(took) < n && time.Since(began) < long; {
		d, err := timer(ctx, q, len(took))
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
func pacedLatency(ctx context.Context, q *queue) (p50, p99 time.Duration, err error) {
	const interval, long = 10 * time.Millisecond, 5 * time.Second
	var took []time.Duration
	began := time.Now()
	for due := time.Duration(0); max(due, time.Since(began)) < long; due += interval {
		// Without the jitter, the tasks would always meet or always miss a periodic pause of the machine.
		if err := sleep(ctx, time.Until(began.Add(due+rand.N(interval/2)))); err != nil {
			return 0, 0, err
		}
		d, err := timeTask(ctx, q, len(took))
		if err != nil {
			return 0, 0, err
		}
		took = append(took, d)
	}
	p50, p99 = percentiles(took)
	return p50, p99, nil
}

// timeTask is the [taskTimer] for the time from the submit until the task is done.
func timeTask(ctx context.Context, q *queue, i int) (time.Duration, error) {
	start := time.Now()
	if err := submitInTurn(ctx, q, i); err != nil {
		return 0, err
	}
	err := q.finish(ctx)
	return time.Since(start), err
}

// timeHandler is the [taskTimer] for the time from the submit until the handler has returned.
func timeHandler(ctx context.Context, q *queue, i int) (time.Duration, error) {
	start := time.Now()
	if err := submitInTurn(ctx, q, i); err != nil {
		return 0, err
	}
	if err := q.completions.await(ctx, handled); err != nil {
		return 0, err
	}
	took := time.Since(start)
	return took, q.finish(ctx)
}

// submitInTurn submits task i of a series. The clients take turns, so that the series covers all nodes.
func submitInTurn(ctx context.Context, q *queue, i int) error {
	return q.submit(ctx, q.clients[i%len(q.clients)], 1, taskSpec{})
}

// percentiles sorts the durations and returns their p50 and p99.
func percentiles(took []time.Duration) (p50, p99 time.Duration) {
	slices.Sort(took)
	return took[len(took)/2], took[len(took)*99/100]
}
