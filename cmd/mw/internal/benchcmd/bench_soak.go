package benchcmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/zkserver/zkbench"
	"github.com/urfave/cli/v2"
)

func benchSoakCommand() *cli.Command {
	return &cli.Command{
		Name:      "soak",
		Usage:     "run a long mixed load and check for resource leaks",
		UsageText: "mw bench soak [flags]",
		Description: `Sends reads, watches, writes, creates, deletes and short-lived sessions to a
server at a fixed rate, keeping the tree's size constant. Every minute it prints
throughput, latency, and the server's memory, open files and disk usage.

At the end it reports whether these values were stable, ignoring the first
quarter of the run. It exits with 1 if they were not.

With --servers it tests running servers, under a temporary znode. Their memory
and files are not measured.

Examples:
   mw bench soak
   mw bench soak --time 10m --every 10s --rate 5000 --data /var/lib/mw`,
		Flags: append([]cli.Flag{
			&cli.DurationFlag{Name: "time", Value: time.Hour, Usage: "run for `D`"},
			&cli.DurationFlag{Name: "every", Value: time.Minute, Usage: "print a line every `D`"},
			&cli.IntFlag{Name: "rate", Value: 2000, Usage: "send `N` requests a second"},
			&cli.IntFlag{Name: "conns", Value: 32, Usage: "use `N` connections"},
			&cli.StringFlag{Name: "servers", Usage: "use the servers at `HOST:PORT,…` instead of starting one"},
			&cli.StringFlag{Name: "data", Usage: "store data under `DIR`", DefaultText: "the temporary directory"},
			cmdline.OutputFlag(),
		}, cmdline.LogFlags()...),
		Action: soakAction,
	}
}

func soakAction(c *cli.Context) error {
	cfg, err := soakConfig(c)
	if err != nil {
		return err
	}
	out := c.App.Writer
	report := func(s zkbench.Sample) { printSample(out, s) }
	if cmdline.IsJSONOutput(c) {
		lines := json.NewEncoder(out)
		report = func(s zkbench.Sample) { _ = lines.Encode(s) }
	} else {
		fmt.Fprintln(out, sampleHead)
	}
	samples, err := zkbench.Soak(c.Context, cfg, report)
	if err != nil {
		return err
	}
	v, ok := zkbench.Judge(samples)
	if !ok {
		console.Notef("%d samples are too few to judge stability", len(samples))
		return nil
	}
	if cmdline.IsJSONOutput(c) {
		err = json.NewEncoder(out).Encode(v)
	} else {
		_, err = fmt.Fprintln(out, strings.Join(v.Reasons, "\n"))
	}
	if err == nil && !v.Steady {
		err = &cmdline.Failure{Err: errors.New("the server's resource use is not stable"), Code: 1}
	}
	return err
}

func soakConfig(c *cli.Context) (zkbench.SoakConfig, error) {
	cfg := zkbench.SoakConfig{
		Time: c.Duration("time"), Every: c.Duration("every"), Rate: c.Int("rate"), Conns: c.Int("conns"), Dir: c.String("data"),
	}
	if err := cmp.Or(cmdline.NoArguments(c), cmdline.Positive(c, "rate", "conns")); err != nil {
		return cfg, err
	}
	if cfg.Every < 10*time.Millisecond || cfg.Time < cfg.Every {
		return cfg, cmdline.Usagef(c, "--time is %v and --every is %v; --every must be at least 10ms and at most --time", cfg.Time, cfg.Every)
	}
	if servers := c.String("servers"); servers != "" {
		cfg.Servers = strings.Split(servers, ",")
	}
	if err := cmdline.CheckOutput(c); err != nil {
		return cfg, err
	}
	var err error
	cfg.Program, err = os.Executable()
	return cfg, err
}

const sampleHead = "      time    req/s       p50       p99   events  sessions  memory MiB  open files  data MiB  data files"

func printSample(w io.Writer, s zkbench.Sample) {
	const mib = 1 << 20
	fmt.Fprintf(w, "%10v %8.0f %9s %9s %8d %9d %11.1f %11d %9.1f %11d\n", s.At.Round(time.Second/10), s.PerSecond, millis(s.P50), millis(s.P99),
		s.Events, s.Sessions, float64(s.Resident)/mib, s.OpenFiles, float64(s.DataBytes)/mib, s.DataFiles)
}
