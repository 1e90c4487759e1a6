package benchcmd

import (
	"cmp"
	"encoding/json"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/zkserver/zkbench"
	"github.com/urfave/cli/v2"
)

// benchRows are the names that "mw bench server --only" takes.
var benchRows = []string{"create", "set", "get", "exists", "children", "mix", "multi", "connect", "watch", "snapshot", "start", "tree"}

func benchServerCommand() *cli.Command {
	return &cli.Command{
		Name:      "server",
		Usage:     "compare the server with Apache ZooKeeper",
		UsageText: "mw bench server [flags]",
		Description: `Runs this server and Apache ZooKeeper in turns, sends both the same requests,
and prints medians and ratios: requests a second, latency and the server's CPU
time for each operation with different numbers of connections × requests in
flight; new sessions; one change that thousands watch; writes during snapshots;
start and memory with a large tree. Takes half an hour.

Examples:
   mw bench server
   mw bench server --only set,get --rounds 5
   mw bench server --alone -o json`,
		Flags: peerFlags(benchRows,
			&cli.IntFlag{Name: "in-flight", Value: 128, Usage: "leave out the shapes with more than `N` requests in flight on a connection; they have 1, 64 or 128"},
			&cli.IntFlag{Name: "znodes", Value: 1_000_000, Usage: "size of the large tree; snapshots are measured with a fifth of `N`"},
			&cli.IntFlag{Name: "watchers", Value: 10_000, Usage: "let `N` connections watch the same znode"},
		),
		Action: func(c *cli.Context) error {
			cfg, err := peerConfig(c, benchRows, "in-flight", "znodes", "watchers")
			if err != nil {
				return err
			}
			cfg.InFlight, cfg.Znodes, cfg.Watchers = c.Int("in-flight"), c.Int("znodes"), c.Int("watchers")
			r, err := zkbench.Run(c.Context, cfg, sayStep)
			if err != nil {
				return err
			}
			return printReport(c, r)
		},
	}
}

func benchEnsembleCommand() *cli.Command {
	return &cli.Command{
		Name:      "ensemble",
		Usage:     "compare three servers with three of Apache ZooKeeper",
		UsageText: "mw bench ensemble [flags]",
		Description: `Runs three of this server and three of Apache ZooKeeper in turns, sends both the
same requests, and prints medians and ratios: writes through all members, reads
from the followers. Then it kills the leader (kill -9), and stops it (SIGTERM),
again and again, and measures for how long no write is acknowledged and what
clients of the leader and of another member lose. Takes 12 minutes.

Examples:
   mw bench ensemble
   mw bench ensemble --only kill,stop --kills 5
   mw bench ensemble --alone -o json`,
		Flags: peerFlags(zkbench.EnsembleRows,
			&cli.IntFlag{Name: "kills", Value: 30, Usage: "kill the leader `N` times"},
			&cli.IntFlag{Name: "stops", Value: 10, Usage: "stop the leader `N` times"},
		),
		Action: func(c *cli.Context) error {
			cfg, err := peerConfig(c, zkbench.EnsembleRows, "kills", "stops")
			if err != nil {
				return err
			}
			r, err := zkbench.RunEnsemble(c.Context, zkbench.EnsembleConfig{Config: cfg, Kills: c.Int("kills"), Stops: c.Int("stops")}, sayStep)
			if err != nil {
				return err
			}
			return printReport(c, r)
		},
	}
}

// peerFlags are the flags of the benchmarks that hold our servers beside Apache
// ZooKeeper's, with those of one benchmark in their midst.
func peerFlags(rows []string, own ...cli.Flag) []cli.Flag {
	return slices.Concat([]cli.Flag{
		&cli.StringFlag{Name: "only", Usage: "measure only `NAMES`, separated by commas: " + strings.Join(rows, " ")},
		&cli.IntFlag{Name: "rounds", Value: 3, Usage: "measure each row `N` times"},
		&cli.DurationFlag{Name: "time", Value: 2 * time.Second, Usage: "measure each row for `D` in a round"},
		&cli.IntFlag{Name: "tries", Value: 1, Usage: "measure a round of an operation up to `N` times while the host of a virtual machine withholds processor time; the quietest counts"},
		&cli.DurationFlag{Name: "warm-up", Value: 20 * time.Second, Usage: "keep Apache ZooKeeper busy for `D` before each row of an operation, as a JVM is slow at first; 0 for none"},
	}, own, []cli.Flag{
		&cli.BoolFlag{Name: "alone", Usage: "do not run Apache ZooKeeper"},
		&cli.StringFlag{Name: "data", Usage: "keep data below `DIR`, and so measure its disk", DefaultText: "the temporary directory"},
		cmdline.OutputFlag(),
	}, cmdline.LogFlags())
}

// peerConfig reads the flags of peerFlags. Those named in counts must be above 0.
func peerConfig(c *cli.Context, rows []string, counts ...string) (zkbench.Config, error) {
	cfg := zkbench.Config{Rounds: c.Int("rounds"), Tries: c.Int("tries"), Time: c.Duration("time"), Alone: c.Bool("alone"), Dir: c.String("data")}
	if err := cmdline.NoArguments(c); err != nil {
		return cfg, err
	}
	for _, name := range append([]string{"rounds", "tries"}, counts...) {
		if n := c.Int(name); n < 1 {
			return cfg, cmdline.Usagef(c, "--%s is %d, must be at least 1", name, n)
		}
	}
	if cfg.Time < 10*time.Millisecond {
		return cfg, cmdline.Usagef(c, "--time is %v, must be at least 10ms", cfg.Time)
	}
	if cfg.WarmUp = c.Duration("warm-up"); cfg.WarmUp < 0 {
		return cfg, cmdline.Usagef(c, "--warm-up is %v, must not be negative", cfg.WarmUp)
	}
	cfg.WarmUp = cmp.Or(cfg.WarmUp, -1) // 0 would be the default
	if only := c.String("only"); only != "" {
		cfg.Rows = strings.Split(only, ",")
	}
	for _, name := range cfg.Rows {
		if !slices.Contains(rows, name) {
			return cfg, cmdline.Usagef(c, "--only has no %q; there are %s", name, strings.Join(rows, ", "))
		}
	}
	if err := cmdline.CheckOutput(c); err != nil {
		return cfg, err
	}
	var err error
	cfg.Program, err = os.Executable()
	return cfg, err
}

// printReport shows what was measured.
func printReport(c *cli.Context, r interface{ Print(w io.Writer) error }) error {
	switch cmdline.Global(c, "output") {
	case "json", "jsonl":
		return json.NewEncoder(c.App.Writer).Encode(r)
	}
	return r.Print(c.App.Writer)
}

// sayStep tells on stderr what is being measured.
func sayStep(step string) { console.Notef("%s…", step) }
