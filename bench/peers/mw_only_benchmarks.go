package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/sys/hostinfo"
	"github.com/mwqueue/mw/internal/tools/bench"
	"github.com/mwqueue/mw/task"
)

// measureWaiting compares the throughput of a queue that has a large backlog with the throughput of
// a second, empty queue. The two queues alternate, because a machine's speed can change within
// seconds.
func measureWaiting(ctx context.Context, t *trial, q *queue, v values) (err error) {
	other, ctx, err := newTrial(ctx, t.cfg, t.kind)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(other.explain(ctx, err), other.end()) }()
	empty, err := startQueue(ctx, other)
	if err != nil {
		return err
	}
	defer empty.close()
	idle, err := idleCPU(ctx, other)
	if err != nil {
		return err
	}
	const atOnce = 10_000
	c := q.clients[0].(*mwClient).client
	for left := t.cfg.waiting; left > 0; left -= atOnce {
		if _, err := c.SubmitMany(ctx, slices.Repeat([]task.Spec{{Handler: "nobody-has-it"}}, min(left, atOnce))); err != nil {
			return err
		}
	}
	for _, q := range []*queue{empty, q} { // fill both queues with as many finished tasks as the master retains
		if _, err := throughput(ctx, q, t.cfg.tasks, 1); err != nil {
			return err
		}
	}
	if err := errors.Join(settle(ctx, other, idle), settle(ctx, t, idle)); err != nil {
		return err
	}
	v["waiting"], v["stolen_waiting"], err = hostinfo.Quietest(t.cfg.tries, func(int) (float64, error) {
		return relativeRate(ctx, q, empty, t.cfg.tasks)
	})
	return err
}

// relativeRate runs n tasks on each of two queues, alternating between the queues in short runs. It
// returns the throughput of the first queue divided by that of the second.
func relativeRate(ctx context.Context, q, other *queue, n int) (float64, error) {
	const turns = 8
	var ofOther, ofQ float64 // the sum of seconds per task
	for range turns {
		for _, m := range []struct {
			queue *queue
			sum   *float64
		}{{other, &ofOther}, {q, &ofQ}} {
			rate, err := throughput(ctx, m.queue, n/turns, 1)
			if err != nil {
				return 0, err
			}
			*m.sum += 1 / rate
		}
	}
	return ofOther / ofQ, nil
}

// settle waits until the master has read all tasks and has moved old tasks to the history. The
// master starts that move 5 s after the last task has finished. The idle parameter is the queue's
// CPU use at rest, in percent of a core. For a three-member ensemble, that use is at least 4%.
func settle(ctx context.Context, t *trial, idle float64) error {
	const kept, step = 6 * time.Second, 500 * time.Millisecond
	if err := sleep(ctx, kept); err != nil {
		return err
	}
	for {
		if used, err := cpuPercent(ctx, t, step); err != nil || used < idle+5 {
			return err
		}
	}
}

// measureCommands measures the throughput of /bin/true on four slots, and the duration of "mw
// submit".
func measureCommands(ctx context.Context, t *trial, figures []string, v values) error {
	const slots = 4
	q, err := startCommands(ctx, t, slots)
	if err != nil {
		return err
	}
	defer q.close()
	if err := warm(ctx, q); err != nil {
		return err
	}
	if slices.Contains(figures, "command") {
		if err := measureShare(ctx, q, t.cfg.tasks/5, v); err != nil {
			return err
		}
	}
	if !slices.Contains(figures, "submit") {
		return nil
	}
	took := make([]time.Duration, 50)
	for i := range took {
		start := time.Now()
		if out, err := t.command(t.found["mw"], "submit", "-d", "true").CombinedOutput(); err != nil {
			return fmt.Errorf("mw submit: %w: %s", err, out)
		}
		took[i] = time.Since(start)
	}
	slices.Sort(took)
	v["submit"] = took[len(took)/2].Seconds() * 1e3
	return nil
}

// measureShare runs n commands and compares their rate with the machine's raw fork/exec rate. It
// measures the raw rate both before and after the commands, because the raw rate can change within
// seconds.
func measureShare(ctx context.Context, q *queue, n int, v values) error {
	before, err := bench.ForkExec(ctx)
	if err != nil {
		return err
	}
	if v["command"], err = throughput(ctx, q, n, 1); err != nil {
		return err
	}
	after, err := bench.ForkExec(ctx)
	if err != nil {
		return err
	}
	v["share"] = 2 * v["command"] / (before.PerSecond() + after.PerSecond())
	return nil
}

// A setRate holds the setData throughput of mw's server and of Apache ZooKeeper for a given number
// of connections. Each connection has one request in flight.
type setRate struct {
	Connections string  `json:"connections"`
	MW          float64 `json:"mw"`
	Apache      float64 `json:"apache"`

	StolenMW     float64 `json:"stolen_mw"` // CPU steal in percent
	StolenApache float64 `json:"stolen_apache"`
}

// measureSets runs "mw bench server" to compare mw's server with Apache ZooKeeper.
func measureSets(ctx context.Context, cfg config) ([]setRate, error) {
	args := []string{"bench", "server", "--only", "set", "--in-flight", "1", "--time", "3s", "--output", "json"}
	args = append(args, "--rounds", fmt.Sprint(cfg.rounds), "--tries", fmt.Sprint(cfg.tries))
	if cfg.dir != "" {
		args = append(args, "--data", cfg.dir)
	}
	var r struct {
		Rows []struct {
			Shape     string    `json:"shape"`
			PerSecond []float64 `json:"per_second"`
			Stolen    []float64 `json:"stolen_percent"`
		} `json:"rows"`
	}
	if err := runBenchmark(exec.CommandContext(ctx, cfg.mw, args...), &r); err != nil {
		return nil, fmt.Errorf("mw bench server: %w", err)
	}
	var rates []setRate
	for _, row := range r.Rows {
		var conns int
		if _, err := fmt.Sscanf(row.Shape, "%d×1", &conns); err == nil && len(row.PerSecond) == 2 && len(row.Stolen) == 2 {
			rates = append(rates, setRate{fmt.Sprint(conns), row.PerSecond[0], row.PerSecond[1], row.Stolen[0], row.Stolen[1]})
		}
	}
	return rates, nil
}
