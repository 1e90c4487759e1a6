// Package bench implements "mw bench queue". It runs a server, a master, workers and a client in
// one process. Each has its own session over loopback TCP, and the server syncs every acknowledged
// write to disk. For comparison, the same run measures the machine's raw fsync latency and
// fork/exec rate.
//
// Every measurement runs twice: on an empty tree, and on a tree that already holds finished tasks,
// like a queue in production. During the second run, the master also removes tasks that exceed its
// retention.
//
// Throughput is measured from the submit call to the last recorded status. The end time is the
// creation time of the status znodes, so the client needs no watches that would slow the queue
// down.
package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/local"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/rs/zerolog"
)

// Config configures a benchmark run. The zero value of a field selects its default.
type Config struct {
	// Tasks is the number of no-op tasks. One fifth as many tasks run /bin/true. Default: 10,000.
	Tasks int

	// Retained is the number of finished tasks in the znode tree at the start of the second run.
	// The master retains at least this many tasks. Default: 10,000. A negative value skips the
	// second run.
	Retained int

	// Workers is the number of workers (default 2). Slots is the number of slots per worker
	// (default 8).
	Workers, Slots int

	// Dir is the parent of the data directory; put it on the disk that you want to measure.
	// Default: the system's temporary directory.
	Dir string

	// Guard is the command that starts the process supervisor; see worker.Config.
	Guard []string

	// Log receives the logs of the server, the master and the workers. The zero Logger discards
	// them.
	Log zerolog.Logger
}

// retainTasks is the default of master.Config.RetainTasks.
const retainTasks = 10_000

func (c Config) withDefaults() (Config, error) {
	if c.Tasks < 0 || c.Workers < 0 || c.Slots < 0 {
		return c, fmt.Errorf("bench: %d tasks, %d workers, %d slots: none may be negative", c.Tasks, c.Workers, c.Slots)
	}
	c.Tasks = cmp.Or(c.Tasks, 10_000)
	c.Retained = cmp.Or(c.Retained, retainTasks)
	c.Workers = cmp.Or(c.Workers, 2)
	c.Slots = cmp.Or(c.Slots, 8)
	return c, nil
}

// A Report holds the results of a benchmark run.
type Report struct {
	Workers int `json:"workers"`
	Slots   int `json:"slots"` // slots per worker

	Sync     Latency `json:"sync"`      // raw latency of a small append and fsync
	ForkExec Rate    `json:"fork_exec"` // raw rate of starting /bin/true

	Figures            // results on an empty znode tree
	Retained *Retained `json:"retained,omitempty"` // nil if the second run was skipped
}

// Figures holds the latency and throughput of a queue.
type Figures struct {
	Idle    Latency `json:"idle"`    // from submit to result, for one no-op task at a time
	Busy    Latency `json:"busy"`    // from submit to result, for /bin/true with all slots busy
	NoOp    Rate    `json:"noop"`    // throughput of a no-op Go handler
	Command Rate    `json:"command"` // throughput of /bin/true
}

// Retained holds the results for a znode tree that already contains finished tasks.
type Retained struct {
	Tasks int `json:"tasks"` // the number of finished tasks at the start
	Figures
}

// A Rate is a number of operations and the time that they took.
type Rate struct {
	Count int
	Took  time.Duration
}

// PerSecond returns operations per second, or 0 if nothing was measured.
func (r Rate) PerSecond() float64 {
	if r.Took <= 0 {
		return 0
	}
	return float64(r.Count) / r.Took.Seconds()
}

// MarshalJSON encodes the count, the duration in seconds and the rate per second.
func (r Rate) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]float64{"count": float64(r.Count), "seconds": r.Took.Seconds(), "per_second": r.PerSecond()})
}

// A Latency summarizes a latency distribution by its median and 99th percentile.
type Latency struct {
	Count    int
	P50, P99 time.Duration
}

// newLatency computes the percentiles of the given durations. It sorts the slice in place.
func newLatency(took []time.Duration) Latency {
	if len(took) == 0 {
		return Latency{}
	}
	slices.Sort(took)
	return Latency{Count: len(took), P50: took[len(took)/2], P99: took[len(took)*99/100]}
}

// MarshalJSON encodes the percentiles in seconds.
func (l Latency) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]float64{"count": float64(l.Count), "p50_seconds": l.P50.Seconds(), "p99_seconds": l.P99.Seconds()})
}

// noop is the name of the no-op handler.
const noop = "noop"

// Queue runs the benchmark. Before each phase, it calls the step function with a description of
// that phase.
func Queue(ctx context.Context, cfg Config, step func(string)) (Report, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return Report{}, err
	}
	dir, err := os.MkdirTemp(cfg.Dir, "mw-bench-")
	if err != nil {
		return Report{}, fmt.Errorf("bench: %w", err)
	}
	defer os.RemoveAll(dir)
	r := Report{Workers: cfg.Workers, Slots: cfg.Slots}
	step("syncing")
	if r.Sync, err = measureSync(ctx, dir); err != nil {
		return r, err
	}
	step("starting processes")
	if r.ForkExec, err = ForkExec(ctx); err != nil {
		return r, err
	}
	step("an empty tree")
	if r.Figures, err = measureQueue(ctx, cfg, dir, 0, step); err != nil || cfg.Retained < 0 {
		return r, err
	}
	step(fmt.Sprintf("a tree with %d finished tasks", cfg.Retained))
	r.Retained = &Retained{Tasks: cfg.Retained}
	r.Retained.Figures, err = measureQueue(ctx, cfg, dir, cfg.Retained, step)
	return r, err
}

// measureQueue starts a new queue, fills it with the given number of finished tasks, and measures
// it.
func measureQueue(ctx context.Context, cfg Config, dir string, ended int, step func(string)) (Figures, error) {
	var f Figures
	command := task.Spec{Argv: []string{"/bin/true"}}
	dir, err := os.MkdirTemp(dir, "queue-")
	if err != nil {
		return f, fmt.Errorf("bench: %w", err)
	}
	defer os.RemoveAll(dir)
	err = withQueue(ctx, cfg, dir, max(cfg.Retained, retainTasks), func(ctx context.Context, c *submit.Client, s *coordinator.Session) (err error) {
		if ended > 0 {
			step(fmt.Sprintf("running %d tasks to be retained", ended))
			if _, err = measureTasks(ctx, c, s, task.Spec{Handler: noop}, ended); err != nil {
				return err
			}
		}
		step("submitting tasks one by one")
		if f.Idle, err = measureLatency(ctx, c, task.Spec{Handler: noop}, min(idleTasks, cfg.Tasks), 1); err != nil {
			return err
		}
		slots := cfg.Workers * cfg.Slots
		step(fmt.Sprintf("submitting commands, %d at a time", slots))
		if f.Busy, err = measureLatency(ctx, c, command, max(1, cfg.Tasks/10), slots); err != nil {
			return err
		}
		commands := max(1, cfg.Tasks/5)
		step(fmt.Sprintf("running %d commands", commands))
		if f.Command, err = measureTasks(ctx, c, s, command, commands); err != nil {
			return err
		}
		// This phase comes last, because its many tasks fill the znode tree.
		step(fmt.Sprintf("running %d no-op tasks", cfg.Tasks))
		f.NoOp, err = measureTasks(ctx, c, s, task.Spec{Handler: noop}, cfg.Tasks)
		return err
	})
	return f, err
}

// withQueue starts a queue in dir, calls the measure function, and stops the queue. The retain
// parameter is the number of finished tasks that the master keeps.
func withQueue(ctx context.Context, cfg Config, dir string, retain int, measure func(context.Context, *submit.Client, *coordinator.Session) error) error {
	q, err := local.Open(local.Config{
		Dir: dir, Workers: cfg.Workers, Slots: cfg.Slots,
		Handlers: map[string]worker.Handler{
			noop: func(context.Context, worker.Task) ([]byte, error) { return nil, nil },
		},
		Guard:       cfg.Guard,
		RetainTasks: retain,
		Log:         cfg.Log,
	})
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	ended := make(chan error, 1)
	go func() { // returns when ctx is done; a failure of the queue cancels ctx
		err := q.Run(ctx)
		stop(err)
		ended <- err
	}()
	err = measureWith(ctx, q.Coordinator(), measure)
	stop(nil)
	if failed := <-ended; failed != nil && !errors.Is(failed, context.Canceled) {
		return failed
	}
	return err
}

// measureWith calls the measure function with a client and a session.
func measureWith(ctx context.Context, cfg coordinator.Config, measure func(context.Context, *submit.Client, *coordinator.Session) error) error {
	c, err := submit.Open(submit.Config{Coordinator: cfg})
	if err != nil {
		return err
	}
	defer c.Close()
	s, err := coordinator.Connect(ctx, cfg)
	if err != nil {
		return err
	}
	defer s.Close()
	return measure(ctx, c, s)
}
