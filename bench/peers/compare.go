package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/sys/hostinfo"
)

// allFigures lists the values of -figures, in measurement order.
var allFigures = []string{
	"latency", "handler", "paced", "chain", "rest", "single", "batch", "large", "key", "expiring", "unique", "debounced",
	"calls", "sustained", "drain", "waiting", "command", "submit", "sets",
}

// values maps the key of a table row to its measurement.
type values map[string]float64

// compare measures every queue once per round. A queue that fails is skipped in later rounds, but a process
// that exits ends the run. On error, the report holds the results so far.
func compare(ctx context.Context, cfg config) (*report, error) {
	r := newReport(cfg)
	defer r.finish()
	for round := range cfg.rounds {
		for i := range cfg.kinds {
			at := (i + round) % len(cfg.kinds) // rotate the order, so that no queue is always first
			k, m := cfg.kinds[at], &r.Queues[at]
			if m.Failed != "" {
				continue
			}
			note("round %d of %d: %s…", round+1, cfg.rounds, k.name)
			v, version, err := measure(ctx, cfg, k)
			if ctx.Err() != nil {
				return r, context.Cause(ctx)
			}
			if errors.Is(err, errExited) {
				return r, fmt.Errorf("%s: %w", k.name, err)
			}
			if err != nil {
				note("skipping %s: %v", k.name, err)
				m.Failed = err.Error()
				continue
			}
			m.Version = version
			m.rounds = append(m.rounds, v)
		}
	}
	if slices.Contains(cfg.figures, "sets") {
		note("server set rates…")
		if sets, err := measureSets(ctx, cfg); err != nil {
			note("skipping server set rates: %v", err)
		} else {
			r.Sets = sets
		}
	}
	return r, context.Cause(ctx)
}

// A group is a set of metrics that are measured together in one trial.
type group struct {
	figures []string
	measure func(context.Context, *trial, []string, values) error
	// repeats is true if the group's function retries noisy measurements without a new trial. Such
	// a group reports CPU steal in its own table row.
	repeats bool
}

var groups = []group{
	// Latency gets its own trial, because it leaves a variable number of finished tasks behind.
	{[]string{"latency", "handler", "paced"}, measureTasks, true},
	{[]string{"chain"}, measureTasks, false},
	{[]string{"rest", "single", "batch"}, measureTasks, false},
	// Each variant of "single" gets a new cluster too, so that the rates are comparable.
	{[]string{"large"}, measureTasks, false},
	{[]string{"key"}, measureTasks, false},
	{[]string{"expiring"}, measureTasks, false},
	{[]string{"unique"}, measureTasks, false},
	{[]string{"debounced"}, measureTasks, false},
	{[]string{"calls"}, measureTasks, false},
	{[]string{"sustained"}, measureTasks, false},
	{[]string{"drain"}, measureDrain, false},
	// The "waiting" metric gets its own trial, so that its slow setup is not repeated when another
	// metric is noisy.
	{[]string{"waiting"}, measureTasks, true},
	{[]string{"command", "submit"}, measureCommands, false},
}

// measure runs one trial of a queue per group of metrics, and repeats trials that had too much CPU
// steal.
func measure(ctx context.Context, cfg config, k kind) (v values, version string, err error) {
	if k.commit != "" {
		return measureCommit(ctx, cfg, k)
	}
	v = make(values)
	wanted := k.wanted(cfg)
	for _, g := range groups {
		g.figures = slices.DeleteFunc(slices.Clone(g.figures), func(name string) bool { return !slices.Contains(wanted, name) })
		if len(g.figures) == 0 {
			continue
		}
		once := func(try int) (got values, err error) {
			if try > 0 {
				note("  repeating %s because of CPU steal…", strings.Join(g.figures, ", "))
			}
			got, version, err = g.run(ctx, cfg, k)
			return got, err
		}
		var got values
		if g.repeats {
			got, err = once(0)
		} else {
			var stolen float64
			got, stolen, err = hostinfo.Quietest(cfg.tries, once)
			v["stolen"] = max(v["stolen"], stolen)
		}
		if err != nil {
			return nil, "", err
		}
		maps.Copy(v, got)
	}
	for _, variant := range singleVariants {
		if v[variant.name] > 0 && v["single"] > 0 {
			v[variant.name+"_ratio"] = v[variant.name] / v["single"]
		}
	}
	return v, version, nil
}

// run runs one trial.
func (g group) run(ctx context.Context, cfg config, k kind) (v values, version string, err error) {
	t, ctx, err := newTrial(ctx, cfg, k)
	if err != nil {
		return nil, "", err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, trialTimeout, fmt.Errorf("the trial took more than %v", trialTimeout))
	defer cancel()
	v, t.figure = make(values), g.figures[0]
	err = t.explain(ctx, g.measure(ctx, t, g.figures, v))
	return v, t.version, errors.Join(err, t.end())
}

// trialTimeout bounds a trial. Submitting a million tasks to the slowest server takes minutes.
const trialTimeout = 15 * time.Minute

// startTimeout bounds the start of a queue. Three RabbitMQ nodes take the longest.
const startTimeout = 3 * time.Minute

// startQueue starts the trial's queue, and connects the submitters.
func startQueue(ctx context.Context, t *trial) (*queue, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout, fmt.Errorf("the queue did not start within %v", startTimeout))
	defer cancel()
	q, err := t.kind.start(ctx, t)
	if err != nil {
		return nil, err
	}
	return q, q.connect(ctx, submitters)
}

// measureTasks measures a queue with no-op tasks.
func measureTasks(ctx context.Context, t *trial, figures []string, v values) error {
	q, err := startQueue(ctx, t)
	if err != nil {
		return err
	}
	defer q.close()
	if err := warm(ctx, q); err != nil {
		return err
	}
	for _, name := range figures {
		t.figure = name
		if err := taskFigures[name](ctx, t, q, v); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return verifyReplicas(ctx, q)
}

// verifyReplicas fails the trial of a replicated queue unless all replicas catch up within a
// minute. A queue with fewer replicas than intended would look too fast.
func verifyReplicas(ctx context.Context, q *queue) error {
	if q.checkReplication == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := retry(ctx, q.checkReplication); err != nil {
		return fmt.Errorf("check the replicas: %w", err)
	}
	return nil
}

// A taskFigure measures one figure on a running queue.
type taskFigure func(context.Context, *trial, *queue, values) error

var taskFigures = map[string]taskFigure{
	"latency": measureLatency,
	"handler": measureHandlerLatency,
	"paced":   measurePaced,
	"rest": func(ctx context.Context, t *trial, _ *queue, v values) (err error) {
		v["rest"], err = idleCPU(ctx, t)
		return err
	},
	"single":    measureSingle("single", taskSpec{}),
	"large":     measureSingle("large", taskSpec{payload: randomText(10_000)}),
	"key":       measureSingle("key", taskSpec{key: idempotencyKey}),
	"expiring":  measureSingle("expiring", taskSpec{key: expiringKey}),
	"unique":    measureSingle("unique", taskSpec{key: uniqueKey}),
	"debounced": measureSingle("debounced", taskSpec{key: debounceKey}),
	"calls":     measureWaitingCallers,
	"batch": func(ctx context.Context, t *trial, q *queue, v values) (err error) {
		v["batch"], err = throughput(ctx, q, t.cfg.tasks, batchSize)
		return err
	},
	"waiting":   measureWaiting,
	"sustained": measureSustained,
	"chain":     measureChain,
}

// measureSingle returns a figure for single submits of a task: their rate, their duration and their CPU time.
func measureSingle(name string, spec taskSpec) taskFigure {
	return func(ctx context.Context, t *trial, q *queue, v values) error {
		readCPU := t.startCPUMeter()
		rate, submits, err := runTasks(ctx, q, t.cfg.tasks, 1, spec)
		if err != nil {
			return err
		}
		used, err := readCPU()
		v.addCPU(name, used, t.cfg.tasks)
		p50, p99 := percentiles(submits)
		v[name], v[name+"_p50"], v[name+"_p99"] = rate, p50.Seconds()*1e3, p99.Seconds()*1e3
		v[name+"_cores"] = v[name+"_processor"] * rate / 1e6
		return err
	}
}

// addCPU records a figure's CPU time per task in microseconds: in total, per role and per process.
func (v values) addCPU(figure string, seconds values, tasks int) {
	key := figure + "_processor"
	for process, used := range seconds {
		perTask, role := used*1e6/float64(tasks), roleOf(process)
		v[key] += perTask
		v[key+"_"+role] += perTask
		if process != role {
			v[key+"_"+process] = perTask
		}
	}
}

// roleOf returns the row of the report to which a process belongs.
func roleOf(process string) string {
	role, _, _ := strings.Cut(process, "-")
	if role != "master" && role != "worker" && role != "client" {
		return "servers"
	}
	return role
}

// measureWaitingCallers measures the rate of callers that each wait for their result, and the CPU time of each role.
func measureWaitingCallers(ctx context.Context, t *trial, q *queue, v values) error {
	if err := q.connect(ctx, t.cfg.callers); err != nil {
		return err
	}
	if err := warm(ctx, q); err != nil {
		return err
	}
	readCPU, start := t.startCPUMeter(), time.Now()
	_, err := timeConcurrently(ctx, q.clients[:t.cfg.callers], t.cfg.tasks, func(ctx context.Context, c client) error {
		if err := q.submit(ctx, c, 1, taskSpec{}); err != nil {
			return err
		}
		return c.(resultClient).awaitNewest(ctx)
	})
	if err != nil {
		return err
	}
	v["calls"] = float64(t.cfg.tasks) / time.Since(start).Seconds()
	used, err := readCPU()
	v.addCPU("calls", used, t.cfg.tasks)
	return err
}

// latencySamples leaves 20 samples above the p99.
const latencySamples = 2000

// measureLatency measures latency up to -tries times and keeps the result with the least CPU steal.
func measureLatency(ctx context.Context, t *trial, q *queue, v values) error {
	got, stolen, err := hostinfo.Quietest(t.cfg.tries, func(int) (values, error) {
		p50, p99, err := latency(ctx, q, latencySamples, timeTask)
		return values{"p50": p50.Seconds() * 1e3, "p99": p99.Seconds() * 1e3}, err
	})
	maps.Copy(v, got)
	v["stolen_idle"] = stolen
	return err
}

// measureHandlerLatency is like [measureLatency] for the time until the handler has returned.
func measureHandlerLatency(ctx context.Context, t *trial, q *queue, v values) error {
	got, stolen, err := hostinfo.Quietest(t.cfg.tries, func(int) (values, error) {
		p50, p99, err := latency(ctx, q, latencySamples, timeHandler)
		return values{"handler_p50": p50.Seconds() * 1e3, "handler_p99": p99.Seconds() * 1e3}, err
	})
	maps.Copy(v, got)
	v["stolen_handler"] = stolen
	return err
}

// measurePaced is like [measureLatency] for a load of 100 tasks per second.
func measurePaced(ctx context.Context, t *trial, q *queue, v values) error {
	got, stolen, err := hostinfo.Quietest(t.cfg.tries, func(int) (values, error) {
		p50, p99, err := pacedLatency(ctx, q)
		return values{"paced_p50": p50.Seconds() * 1e3, "paced_p99": p99.Seconds() * 1e3}, err
	})
	maps.Copy(v, got)
	v["stolen_paced"] = stolen
	return err
}

// idleCPU returns the CPU use of an idle queue's processes, excluding the client, in percent of a
// core.
func idleCPU(ctx context.Context, t *trial) (float64, error) {
	const settle, long = 2 * time.Second, 5 * time.Second
	if err := sleep(ctx, settle); err != nil {
		return 0, err
	}
	return cpuPercent(ctx, t, long)
}

// cpuPercent returns the CPU use of a trial's child processes during the next period, in percent of a core.
func cpuPercent(ctx context.Context, t *trial, period time.Duration) (float64, error) {
	before, err := cpuTime(t.pids()...)
	if err != nil {
		return 0, err
	}
	if err := sleep(ctx, period); err != nil {
		return 0, err
	}
	after, err := cpuTime(t.pids()...)
	return 100 * (after - before).Seconds() / period.Seconds(), err
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}

// retry calls try until it succeeds or ctx is done, and returns the last error. Each call's context
// has a timeout of five seconds.
func retry(ctx context.Context, try func(context.Context) error) error {
	for {
		once, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := try(once)
		cancel()
		if err == nil || sleep(ctx, 100*time.Millisecond) != nil {
			return err
		}
	}
}

// moduleVersion returns the version of a module that this program was built with.
func moduleVersion(path string) string {
	info, _ := debug.ReadBuildInfo()
	for _, m := range info.Deps {
		if m.Path == path {
			return m.Version
		}
	}
	return ""
}
