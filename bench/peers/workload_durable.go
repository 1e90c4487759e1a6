package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

// A durableLoad calls a three-step function from config.callers callers for a period. It waits for the
// calls in progress, and returns the number of completed calls.
type durableLoad func(ctx context.Context, period time.Duration) (calls int, err error)

// durableWorkload compares the throughput of durable functions.
func durableWorkload(cfg config) *workload {
	return &workload{
		Columns: []column{
			{Name: "mw", kind: mwKind, measure: measureDurableMW},
			{Name: "DBOS", kind: dbosKind, measure: measureDBOS},
			{Name: "Restate", kind: restateKind, measure: measureRestate},
		},
		rows: []row{
			{"rate", "three-step functions per second", "%.0f"},
			{"processor", "CPU time per function, µs", "%.0f"},
			{"cores", "busy cores", "%.2f"},
		},
		Method: fmt.Sprintf(`%d callers each call a function, wait for its result and check it, for %v after an equally long warm-up.
Each system has one server that syncs its log to disk, and one process that runs the functions.
The functions are in Go for mw, and in JavaScript for DBOS and Restate.
DBOS's callers run inside its application process, without a queue.`, cfg.callers, cfg.window),
	}
}

// measure warms up the system, and measures its throughput and the CPU time of all its processes.
func (load durableLoad) measure(ctx context.Context, t *trial, v values) error {
	if _, err := load(ctx, t.cfg.window); err != nil {
		return fmt.Errorf("warm up: %w", err)
	}
	readCPU := t.startCPUMeter()
	start := time.Now()
	calls, err := load(ctx, t.cfg.window)
	if err != nil {
		return err
	}
	v["rate"] = float64(calls) / time.Since(start).Seconds()
	used, err := readCPU()
	for name, seconds := range used {
		v["processor_"+name] = seconds * 1e6 / float64(calls)
		v["processor"] += v["processor_"+name]
	}
	v["cores"] = v["processor"] * v["rate"] / 1e6
	return err
}

// closedLoop returns a load whose callers run in this process. Each step adds one to the argument.
func closedLoop(callers int, addThree func(context.Context, int) (int, error)) durableLoad {
	return func(ctx context.Context, period time.Duration) (int, error) {
		end := time.Now().Add(period)
		var calls atomic.Int64
		err := concurrently(ctx, callers, func(ctx context.Context) error {
			for time.Now().Before(end) {
				n := int(calls.Add(1))
				result, err := addThree(ctx, n)
				if err != nil {
					return err
				}
				if result != n+3 {
					return fmt.Errorf("addThree(%d) returned %d", n, result)
				}
			}
			return nil
		})
		return int(calls.Load()), err
	}
}
