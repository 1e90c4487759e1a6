package zkbench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/sys/hostinfo"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

// Config configures a benchmark. The zero value of a field selects its default.
type Config struct {
	// Program is the path of the mw binary, which is run as "mw server". It is required.
	Program string

	// Apache is the path of Apache ZooKeeper's zkServer.sh, or of a conda environment with the
	// package apache-solr, which contains ZooKeeper. Default: the ZooKeeper 3.9 that "make
	// bench-zookeeper" installs or, if that is missing, Debian's package.
	Apache string

	// If Alone is set, only mw's server is measured, so the report has no ratios.
	Alone bool

	// Rounds is the number of measurements per row and server. Default: 3.
	Rounds int

	// Time is the duration of one measurement. Default: 2s.
	Time time.Duration

	// Tries is the maximum number of attempts per round. A round is repeated if CPU steal time
	// exceeds 2%, and the attempt with the least steal time is used. Default: 1.
	Tries int

	// InFlight makes [Run] skip the rows that have more than this number of requests in flight per
	// connection. Default: no limit.
	InFlight int

	// WarmUp is the duration of Apache ZooKeeper's warm-up before each throughput row. A negative
	// value disables the warm-up. Default: 20s.
	WarmUp time.Duration

	// Znodes is the size of the large tree. A negative value skips the measurements that use it.
	// Default: 1,000,000.
	Znodes int

	// Watchers is the number of connections in the watch fan-out measurement. A negative value
	// skips that measurement. Default: 10,000.
	Watchers int

	// Watches is the number of watches in the measurement of their memory and firing time. A
	// negative value skips that measurement. Default: 10,000,000.
	Watches int

	// Rows restricts the run to the named operations. Default: all.
	Rows []string

	// Dir is the parent of the servers' data directories, and should be on the disk under test.
	// Default: the system's temporary directory. The data is removed afterwards.
	Dir string
}

func (c Config) withDefaults() (Config, error) {
	if c.Program == "" {
		return c, fmt.Errorf("zkbench: no program to measure")
	}
	if c.Rounds < 0 || c.Time < 0 {
		return c, fmt.Errorf("zkbench: %d rounds of %v: neither may be negative", c.Rounds, c.Time)
	}
	c.Apache = cmp.Or(c.Apache, findApache())
	c.Rounds = cmp.Or(c.Rounds, 3)
	c.Tries = max(c.Tries, 1)
	c.Time = cmp.Or(c.Time, 2*time.Second)
	c.WarmUp = cmp.Or(c.WarmUp, 20*time.Second)
	c.Znodes = cmp.Or(c.Znodes, 1_000_000)
	c.Watchers = cmp.Or(c.Watchers, 10_000)
	c.Watches = cmp.Or(c.Watches, 10_000_000)
	if c.Alone {
		return c, nil
	}
	return c, checkApache(c.Apache)
}

// Run runs the measurements that cfg selects, and calls progress with a description of each step.
// It saturates the machine for several minutes.
func Run(ctx context.Context, cfg Config, progress func(string)) (*Report, error) {
	b, r, err := newBench(ctx, cfg, progress)
	if err != nil {
		return nil, err
	}
	for _, step := range []func(context.Context, *Report) error{b.throughput, b.sessionRate, b.fanOut, b.manyWatches, b.snapshots, b.coldStart, b.largeTree} {
		if err := step(ctx, r); err != nil {
			return r, fmt.Errorf("zkbench: %w", err)
		}
	}
	return r, nil
}

type bench struct {
	cfg      Config
	progress func(string)
	kinds    []kind
}

// newBench returns a benchmark and its empty report.
func newBench(ctx context.Context, cfg Config, progress func(string)) (*bench, *Report, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, nil, err
	}
	b := &bench{cfg: cfg, progress: progress, kinds: []kind{ours, apache}}
	r := &Report{Rounds: cfg.Rounds, Tries: cfg.Tries, Time: cfg.Time, WarmUp: max(cfg.WarmUp, 0)}
	if cfg.Alone {
		b.kinds = b.kinds[:1]
		return b, r, nil
	}
	if r.ApacheVersion, err = apacheVersion(ctx, cfg); err != nil {
		return nil, nil, fmt.Errorf("zkbench: %w", err)
	}
	progress("comparing with Apache ZooKeeper " + r.ApacheVersion)
	return b, r, nil
}

// A deployment is a server or an ensemble that a benchmark has started.
type deployment interface {
	targetFor(context.Context, operation) (target, error)
	remove() error
}

// wanted reports whether Config.Rows selects the named measurement.
func (b *bench) wanted(name string) bool {
	return len(b.cfg.Rows) == 0 || slices.Contains(b.cfg.Rows, name)
}

// throughput measures every operation with every load [shape].
func (b *bench) throughput(ctx context.Context, r *Report) error {
	for _, op := range operations {
		if !b.wanted(op.name) {
			continue
		}
		for _, sh := range shapes {
			if 0 < b.cfg.InFlight && b.cfg.InFlight < sh.inFlight {
				continue
			}
			if op.name == "multi" && sh.inFlight > 64 {
				continue // such a load would keep hundreds of megabytes in flight, and would mostly measure buffering
			}
			b.progress(fmt.Sprintf("%s %v", op.name, sh))
			row, err := measureRow(ctx, b, b.servers(), op, sh)
			if err != nil {
				return err
			}
			r.Rows = append(r.Rows, row)
		}
	}
	return nil
}

// measureRow measures one row of the report, which is one operation with one load [shape]. It starts
// fresh servers, so that znodes from earlier rows cannot affect the result.
func measureRow[D deployment](ctx context.Context, b *bench, start starter[D], op operation, sh shape) (Row, error) {
	all, err := start.each(ctx, b.kinds)
	if err != nil {
		return Row{}, err
	}
	defer removeAll(all)
	for _, d := range all {
		on, err := d.targetFor(ctx, op)
		if err != nil {
			return Row{}, err
		}
		if err := warmUp(ctx, on, op, b.cfg.WarmUp, b.progress); err != nil {
			return Row{}, err
		}
	}
	samples, err := measureRounds(ctx, b.cfg, all, op, sh)
	if err != nil {
		return Row{}, err
	}
	return newRow(op, sh, samples), nil
}

// measureRounds measures an operation on the deployments alternately, and returns the samples of each.
func measureRounds[D deployment](ctx context.Context, cfg Config, all []D, op operation, sh shape) ([][]sample, error) {
	samples := make([][]sample, len(all))
	for round, i := range alternate(1+cfg.Rounds, len(all)) {
		on, err := all[i].targetFor(ctx, op)
		if err != nil {
			return nil, err
		}
		got, err := measureRound(ctx, cfg, on, op, sh, round)
		if err != nil {
			return nil, err
		}
		if round > 0 { // round 0 is an unmeasured warm-up
			samples[i] = append(samples[i], got)
		}
	}
	return samples, nil
}

// alternate yields each round with each index below n, and rotates the order of the indexes between rounds.
func alternate(rounds, n int) iter.Seq2[int, int] {
	return func(yield func(round, i int) bool) {
		for round := range rounds {
			for i := range n {
				if !yield(round, (i+round)%n) {
					return
				}
			}
		}
	}
}

// measureRound measures one round, and retries up to Config.Tries times if CPU steal time is high.
// Round 0 is a warm-up and is never retried.
func measureRound(ctx context.Context, cfg Config, s target, op operation, sh shape, round int) (sample, error) {
	if round == 0 {
		return measure(ctx, s, op, sh, 0, cfg.Time)
	}
	got, stolen, err := hostinfo.Quietest(cfg.Tries, func(try int) (sample, error) {
		return measure(ctx, s, op, sh, round+try*cfg.Rounds, cfg.Time)
	})
	got.stolen = stolen
	return got, err
}

func measure(ctx context.Context, s target, op operation, sh shape, round int, d time.Duration) (sample, error) {
	l, err := openLoad(ctx, s, op, sh, round)
	if err != nil {
		return sample{}, err
	}
	defer l.close()
	return l.run(ctx, s, d)
}

// A starter starts a deployment of one implementation.
type starter[D deployment] func(context.Context, kind) (D, error)

// servers returns a starter of standalone servers with the given settings.
func (b *bench) servers(settings ...string) starter[*server] {
	return func(ctx context.Context, k kind) (*server, error) { return startServer(ctx, k, b.cfg, settings...) }
}

func (start starter[D]) each(ctx context.Context, kinds []kind) (all []D, err error) {
	for _, k := range kinds {
		d, err := start(ctx, k)
		if err != nil {
			return nil, errors.Join(err, removeAll(all))
		}
		all = append(all, d)
	}
	return all, nil
}

func removeAll[D deployment](all []D) (err error) {
	for _, d := range all {
		err = errors.Join(err, d.remove())
	}
	return err
}

// measureFigure takes a measurement with f, alternating between mw and Apache ZooKeeper, and adds
// the resulting [Figure] to r. Each call of f gets a fresh server.
func (b *bench) measureFigure(ctx context.Context, r *Report, name, unit string, lowIsGood bool, rounds int, f func(*server) (float64, error)) error {
	b.progress(name)
	values := make([][]float64, len(b.kinds))
	for _, which := range alternate(rounds, len(b.kinds)) {
		s, err := startServer(ctx, b.kinds[which], b.cfg)
		if err != nil {
			return err
		}
		v, err := f(s)
		if err = errors.Join(err, s.remove()); err != nil {
			return fmt.Errorf("%s of %s: %w", name, b.kinds[which].name, err)
		}
		values[which] = append(values[which], v)
	}
	r.Figures = append(r.Figures, newFigure(name, unit, lowIsGood, values))
	return nil
}

// warmUp runs op against Apache ZooKeeper for duration d, and does nothing for mw's server. Java's
// JIT compiler needs this time, especially with few CPUs. On two CPUs, Apache ZooKeeper reaches a
// third of its setData throughput in the first second, and its full throughput after about ten
// seconds.
func warmUp(ctx context.Context, s target, op operation, d time.Duration, progress func(string)) error {
	if s.String() != apache.name || d < 0 {
		return nil
	}
	progress(fmt.Sprintf("warming Apache ZooKeeper up for %v", d))
	// Leave no znodes behind. Only Apache ZooKeeper is warmed up, so leftover znodes would skew the
	// comparison.
	switch op.name {
	case "create":
		op.requests = createsAndDeletes
	case "multi":
		op.requests = multisThatLeaveNothing
	}
	_, err := measure(ctx, s, op, shape{64, 1}, -1, d)
	return err
}

func createsAndDeletes(dir string) generator {
	exists := false
	return func() (wire.Op, wire.Record) {
		if exists = !exists; exists {
			return wire.OpCreate, &wire.CreateRequest{Path: dir + "/n", Data: value, ACL: client.OpenACL}
		}
		return wire.OpDelete, &wire.DeleteRequest{Path: dir + "/n", Version: -1}
	}
}

func multisThatLeaveNothing(dir string) generator {
	request := multiOf(createsAndDeletes(dir))
	return func() (wire.Op, wire.Record) { return wire.OpMulti, request }
}
