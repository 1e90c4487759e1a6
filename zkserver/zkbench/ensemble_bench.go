package zkbench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// EnsembleConfig configures a benchmark of three-member ensembles. The Znodes and Watchers fields
// of [Config] are ignored, and the Rows field takes names from [EnsembleRows].
type EnsembleConfig struct {
	Config

	// Kills is the number of times that each ensemble's leader receives SIGKILL, and Stops is the
	// same for SIGTERM. Defaults: 30 and 10.
	Kills, Stops int
}

// EnsembleRows lists the valid names for [EnsembleConfig].Rows.
var EnsembleRows = []string{"create", "set", "get", "kill", "stop"}

// An EnsembleReport holds the results of [RunEnsemble].
type EnsembleReport struct {
	Report
	Failovers []Failover `json:"failovers"`
}

var ensembleShapes = []shape{{64, 1}, {8, 64}}

// RunEnsemble benchmarks three-member ensembles of mw and of Apache ZooKeeper. It measures "create"
// and "set" requests on all members, reads on the followers, and the write outage after the leader
// is killed or stopped. It calls the progress function with a description of each step.
func RunEnsemble(ctx context.Context, cfg EnsembleConfig, progress func(string)) (*EnsembleReport, error) {
	var err error
	if cfg.Config, err = cfg.Config.withDefaults(); err != nil {
		return nil, err
	}
	cfg.Kills, cfg.Stops = cmp.Or(cfg.Kills, 30), cmp.Or(cfg.Stops, 10)
	b := &ensembleBench{cfg: cfg, progress: progress, kinds: ensembleKinds}
	if cfg.Alone {
		b.kinds = b.kinds[:1]
	}
	r := &EnsembleReport{Report: Report{Rounds: cfg.Rounds, Tries: cfg.Tries, Time: cfg.Time, WarmUp: max(cfg.WarmUp, 0)}}
	for _, step := range []func(context.Context, *EnsembleReport) error{b.throughput, b.failovers} {
		if err := step(ctx, r); err != nil {
			return r, fmt.Errorf("zkbench: %w", err)
		}
	}
	return r, nil
}

type ensembleBench struct {
	cfg      EnsembleConfig
	progress func(string)
	kinds    []func(int, []memberPorts) kind
}

func (b *ensembleBench) wanted(name string) bool {
	return len(b.cfg.Rows) == 0 || slices.Contains(b.cfg.Rows, name)
}

// throughput measures every operation with every load [shape].
func (b *ensembleBench) throughput(ctx context.Context, r *EnsembleReport) error {
	for _, op := range operations {
		if !slices.Contains(EnsembleRows, op.name) || !b.wanted(op.name) {
			continue
		}
		for _, sh := range ensembleShapes {
			b.progress(fmt.Sprintf("%s %v on three members", op.name, sh))
			row, err := b.row(ctx, op, sh)
			if err != nil {
				return err
			}
			r.Rows = append(r.Rows, row)
		}
	}
	return nil
}

// row measures one row of the report, which is one operation with one load [shape]. It starts fresh
// ensembles for the row.
func (b *ensembleBench) row(ctx context.Context, op operation, sh shape) (Row, error) {
	ensembles, err := b.startAll(ctx)
	if err != nil {
		return Row{}, err
	}
	defer removeEnsembles(ensembles)
	for _, e := range ensembles {
		on, err := targetFor(ctx, e, op)
		if err != nil {
			return Row{}, err
		}
		if err := warmUp(ctx, on, op, b.cfg.WarmUp, b.progress); err != nil {
			return Row{}, err
		}
	}
	samples := make([][]sample, len(ensembles))
	for round := -1; round < b.cfg.Rounds; round++ { // round -1 is an unmeasured warm-up
		for i := range ensembles {
			which := (i + round + 1) % len(ensembles)
			on, err := targetFor(ctx, ensembles[which], op)
			if err != nil {
				return Row{}, err
			}
			got, err := measureRound(ctx, b.cfg.Config, on, op, sh, round)
			if err != nil {
				return Row{}, err
			}
			if round >= 0 {
				samples[which] = append(samples[which], got)
			}
		}
	}
	row := newRow(op, sh, samples)
	if !op.write {
		row.Operation += " on followers"
	}
	return row, nil
}

// targetFor returns the members that op is measured on: all members for a write, and the followers
// for a read.
func targetFor(ctx context.Context, e *ensemble, op operation) (target, error) {
	_, others, err := e.roles(ctx)
	if err != nil || op.write {
		return e, err
	}
	return followers{e, others}, nil
}

func (b *ensembleBench) startAll(ctx context.Context) ([]*ensemble, error) {
	var all []*ensemble
	for _, k := range b.kinds {
		e, err := startEnsemble(ctx, k, b.cfg.Config)
		if err != nil {
			return nil, errors.Join(err, removeEnsembles(all))
		}
		all = append(all, e)
	}
	return all, nil
}

func removeEnsembles(all []*ensemble) error {
	var errs []error
	for _, e := range all {
		errs = append(errs, e.remove())
	}
	return errors.Join(errs...)
}

// Print writes the report as tables.
func (r *EnsembleReport) Print(w io.Writer) error {
	if len(r.Rows) > 0 {
		if err := r.Report.Print(w); err != nil {
			return err
		}
		fmt.Fprintln(w)
	}
	if len(r.Failovers) == 0 {
		return nil
	}
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(tw, "the leader is\tserver\ttimes\tmedian\tmin\tmax\trequests lost\tconnections lost\t")
	for _, f := range r.Failovers {
		fmt.Fprintf(tw, "%s\t%s\t%d\t%s\t%s\t%s\t%d\t%d\t\n", f.What, f.Server, len(f.Took),
			millis(f.Median()), millis(slices.Min(f.Took)), millis(slices.Max(f.Took)), f.Requests, f.Connections)
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintln(w, "\n"+strings.TrimSpace(`
killed: time from kill -9 of the leader to the next acknowledged write of a follower's client
stopped: the longest gap between acknowledged writes, from SIGTERM until the leader has exited
its own client: the same measurement for the leader's client, which must reconnect to another member`))
	return err
}

// A Failover holds one server's results for one kind of leader loss.
type Failover struct {
	// The What field is "killed" or "stopped". The suffix ", its own client" is added if the
	// measured client was connected to the leader.
	What   string          `json:"what"`
	Server string          `json:"server"`
	Took   []time.Duration `json:"took_ns"` // duration of each outage

	// Requests and Connections count the requests and connections that the client lost across all
	// failovers. Losing the session fails the benchmark.
	Requests    int `json:"requests_lost"`
	Connections int `json:"connections_lost"`
}

// Median returns the median of Took.
func (f Failover) Median() time.Duration {
	return median(f.Took, func(d time.Duration) time.Duration { return d })
}
