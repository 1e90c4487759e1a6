// Package benchcmd implements "mw bench", which benchmarks the task queue and the server.
package benchcmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"runtime"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/tools/bench"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

func BenchCommand() *cli.Command {
	return &cli.Command{
		Name:      "bench",
		Usage:     "benchmark mw on this machine",
		UsageText: "mw bench queue|server|ensemble|soak [flags]",
		Description: `Each benchmark starts its own servers. "server" and "ensemble" also start Apache
ZooKeeper, unless you pass --alone.

Examples:
   mw bench queue
   mw bench server --alone`,
		Before: func(c *cli.Context) error { // A closed terminal must not leave servers and data behind.
			c.Context, _ = interrupt.HangupContext(c.Context, 0) // released on exit
			return nil
		},
		Subcommands: []*cli.Command{benchQueueCommand(), benchServerCommand(), benchEnsembleCommand(), benchSoakCommand()},
		Action: cmdline.WithoutArguments(func(c *cli.Context) error {
			return cmdline.Usagef(c, "choose a benchmark: queue, server, ensemble or soak")
		}),
	}
}

func benchQueueCommand() *cli.Command {
	return &cli.Command{
		Name:      "queue",
		Usage:     "measure the queue's throughput and latency",
		UsageText: "mw bench queue [flags]",
		Description: `Runs a server, a master, workers and a client in one process, connected over
TCP. The server syncs every write to disk.

Measures the throughput of no-op Go handlers and of /bin/true, and the latency
from submit to result on an idle and on a busy queue. Each is measured on an
empty queue and on a queue that holds finished tasks. For comparison, it also
measures the machine's raw fsync latency and fork/exec rate.

Examples:
   mw bench queue
   mw bench queue --retained 0 --tasks 50000 --data /var/lib/mw`,
		Flags: append([]cli.Flag{
			&cli.IntFlag{Name: "tasks", Value: 10_000, Usage: "run `N` no-op tasks, and one fifth as many commands"},
			&cli.IntFlag{Name: "retained", Value: 10_000, Usage: "repeat with `N` finished tasks in the queue; 0 skips this"},
			&cli.IntFlag{Name: "workers", Value: 2, Usage: "run `N` workers"},
			&cli.IntFlag{Name: "slots", Value: 8, Usage: "give each worker `N` slots"},
			&cli.StringFlag{Name: "data", Usage: "store data under `DIR`, to measure that disk", DefaultText: "the temporary directory"},
			cmdline.OutputFlag(),
		}, cmdline.LogFlags()...),
		Action: func(c *cli.Context) error {
			cfg, err := benchConfig(c)
			if err != nil {
				return err
			}
			r, err := bench.Queue(c.Context, cfg, printStep)
			if err != nil {
				return err
			}
			if cmdline.IsJSONOutput(c) {
				return json.NewEncoder(c.App.Writer).Encode(r)
			}
			return printBench(c.App.Writer, r)
		},
	}
}

func benchConfig(c *cli.Context) (bench.Config, error) {
	cfg := bench.Config{
		Tasks: c.Int("tasks"), Retained: c.Int("retained"),
		Workers: c.Int("workers"), Slots: c.Int("slots"), Dir: c.String("data"),
	}
	if err := cmp.Or(
		cmdline.NoArguments(c),
		cmdline.Positive(c, "tasks", "workers", "slots"),
		cmdline.NotNegative(c, "retained"),
		cmdline.CheckOutput(c),
	); err != nil {
		return cfg, err
	}
	cfg.Retained = cmp.Or(cfg.Retained, -1) // 0 would select the default
	var err error
	if cfg.Log, err = cmdline.NewLogger(c, zerolog.ErrorLevel); err != nil {
		return cfg, err
	}
	cfg.Guard, err = cmdline.GuardArgv()
	return cfg, err
}

// printBench prints the report as a table with one column per run and a description of each row.
func printBench(w io.Writer, r bench.Report) error {
	tw := console.NewTable(w)
	row := func(cells ...string) { fmt.Fprintln(tw, strings.Join(cells, "\t")) }
	both := func(what string, cell func(bench.Figures) string, how string) {
		if r.Retained == nil {
			row(what, cell(r.Figures), how)
			return
		}
		row(what, cell(r.Figures), cell(r.Retained.Figures), how)
	}
	if r.Retained != nil {
		row("", "empty tree", fmt.Sprintf("%d finished tasks", r.Retained.Tasks), "")
	}
	both("no-op tasks", func(f bench.Figures) string { return rate(f.NoOp) },
		fmt.Sprintf("%d tasks for a Go handler, submit to recorded status", r.NoOp.Count))
	both("/bin/true tasks", func(f bench.Figures) string { return rate(f.Command) },
		fmt.Sprintf("%d tasks, the same with a process each", r.Command.Count))
	both("idle latency", func(f bench.Figures) string { return latency(f.Idle) },
		fmt.Sprintf("submit to result, %d no-op tasks one by one", r.Idle.Count))
	both("busy latency", func(f bench.Figures) string { return latency(f.Busy) },
		fmt.Sprintf("the same, %d /bin/true tasks, %d at a time", r.Busy.Count, r.Workers*r.Slots))
	if err := tw.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, `
without a queue: %s plain fork/exec of /bin/true, %s for a sync of 4 KiB, on %d CPUs
%d workers with %d slots, in one process with server, master and client
`, rate(r.ForkExec), latency(r.Sync), runtime.GOMAXPROCS(0), r.Workers, r.Slots)
	return err
}

func rate(r bench.Rate) string { return fmt.Sprintf("%.0f/s", r.PerSecond()) }

func latency(l bench.Latency) string {
	return fmt.Sprintf("p50 %s p99 %s", millis(l.P50), millis(l.P99))
}

func millis(d time.Duration) string {
	return fmt.Sprintf("%.2fms", float64(d)/float64(time.Millisecond))
}
