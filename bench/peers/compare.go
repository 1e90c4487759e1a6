package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/steal"
)

// allFigures are what -figures takes, in the order in which they are measured.
var allFigures = []string{"latency", "rest", "single", "batch", "waiting", "command", "submit", "sets"}

// values are what was measured, by the names of the table's rows.
type values map[string]float64

// compare measures all queues in turns, round by round. A queue that fails is left out from then
// on. With an error the report has what was measured until then.
func compare(ctx context.Context, cfg config) (*report, error) {
	r := newReport(cfg)
	defer r.finish()
	for round := range cfg.rounds {
		for i := range cfg.kinds {
			at := (i + round) % len(cfg.kinds) // nobody is always the first
			k, m := cfg.kinds[at], &r.Queues[at]
			if m.Failed != "" {
				continue
			}
			note("round %d of %d: %s…", round+1, cfg.rounds, k.name)
			v, version, err := measure(ctx, cfg, k)
			if ctx.Err() != nil {
				return r, context.Cause(ctx)
			}
			if err != nil {
				note("%s is left out: %v", k.name, err)
				m.Failed = err.Error()
				continue
			}
			m.Version = version
			m.rounds = append(m.rounds, v)
		}
	}
	if slices.Contains(cfg.figures, "sets") {
		note("sets of the server…")
		if sets, err := measureSets(ctx, cfg); err != nil {
			note("sets are left out: %v", err)
		} else {
			r.Sets = sets
		}
	}
	return r, context.Cause(ctx)
}

// measure gives a queue a turn for each group of figures.
func measure(ctx context.Context, cfg config, k kind) (v values, version string, err error) {
	if k.commit != "" {
		return measureCommit(ctx, cfg, k)
	}
	v = make(values)
	before := steal.Read()
	for _, part := range []struct {
		figures []string
		measure func(context.Context, *turn, []string, values) error
	}{
		{[]string{"latency"}, measureTasks}, // on its own: how many tasks it leaves behind varies
		{[]string{"rest", "single", "batch", "waiting"}, measureTasks},
		{[]string{"command", "submit"}, measureCommands},
	} {
		figures := slices.DeleteFunc(part.figures, func(name string) bool { return !slices.Contains(k.wanted(cfg), name) })
		if len(figures) == 0 {
			continue
		}
		t, err := newTurn(ctx, cfg, k)
		if err != nil {
			return nil, "", err
		}
		ctx, cancel := context.WithTimeoutCause(ctx, 5*time.Minute, errors.New("it took more than 5 minutes"))
		err = t.explain(part.measure(ctx, t, figures, v))
		cancel()
		version = t.version
		if err := errors.Join(err, t.end()); err != nil {
			return nil, "", err
		}
	}
	if len(v) > 0 {
		v["stolen"] = steal.Since(before)
	}
	return v, version, nil
}

// measureTasks measures tasks that do nothing.
func measureTasks(ctx context.Context, t *turn, figures []string, v values) error {
	starting, cancel := context.WithTimeoutCause(ctx, time.Minute, errors.New("it did not start in a minute"))
	defer cancel()
	q, err := t.kind.start(starting, t)
	if err != nil {
		return err
	}
	defer q.close()
	if err := warm(ctx, q); err != nil {
		return err
	}
	for _, name := range figures {
		if err := taskFigures[name](ctx, t, q, v); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

var taskFigures = map[string]func(context.Context, *turn, queue, values) error{
	"latency": measureLatency,
	"rest": func(ctx context.Context, t *turn, _ queue, v values) (err error) {
		v["rest"], err = atRest(ctx, t)
		return err
	},
	"single": func(ctx context.Context, t *turn, q queue, v values) error {
		all := append(t.pids(), os.Getpid()) // the client, too
		before, err := processorTime(all...)
		if err != nil {
			return err
		}
		if v["single"], err = throughput(ctx, q, t.cfg.tasks, 1); err != nil {
			return err
		}
		after, err := processorTime(all...)
		v["processor"] = (after - before).Seconds() * 1e6 / float64(t.cfg.tasks)
		return err
	},
	"batch": func(ctx context.Context, t *turn, q queue, v values) (err error) {
		v["batch"], err = throughput(ctx, q, t.cfg.tasks, batchSize)
		return err
	},
	"waiting": measureWaiting,
}

// quietTries is how often latency and a round of sets are measured at most, in search of a quiet moment.
const quietTries = 8

// measureLatency takes the quietest of some measurements.
func measureLatency(ctx context.Context, _ *turn, q queue, v values) error {
	got, stolen, err := steal.Quietest(quietTries, func(int) (values, error) {
		p50, p99, err := latency(ctx, q, 1000)
		return values{"p50": p50.Seconds() * 1e3, "p99": p99.Seconds() * 1e3}, err
	})
	maps.Copy(v, got)
	v["stolen_idle"] = stolen
	return err
}

// atRest is what the queue's processes, without the client, take while there is nothing to do,
// in percent of a core.
func atRest(ctx context.Context, t *turn) (float64, error) {
	const settle, long = 2 * time.Second, 5 * time.Second
	if err := sleep(ctx, settle); err != nil {
		return 0, err
	}
	before, err := processorTime(t.pids()...)
	if err != nil {
		return 0, err
	}
	if err := sleep(ctx, long); err != nil {
		return 0, err
	}
	after, err := processorTime(t.pids()...)
	return 100 * (after - before).Seconds() / long.Seconds(), err
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}

// moduleVersion is that of a module which this program is built with.
func moduleVersion(path string) string {
	info, _ := debug.ReadBuildInfo()
	for _, m := range info.Deps {
		if m.Path == path {
			return m.Version
		}
	}
	return ""
}
