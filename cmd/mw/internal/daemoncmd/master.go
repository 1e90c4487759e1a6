// Package daemoncmd implements the commands that run the task queue's processes: master, worker,
// dev and guard.
package daemoncmd

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/cluster/host"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/sys/machine"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

func MasterCommand() *cli.Command {
	return &cli.Command{
		Name:      "master",
		Usage:     "run a master, which assigns tasks to workers",
		UsageText: "mw master [flags]",
		Description: `The active master assigns waiting tasks to workers by priority and age. It also
reassigns the tasks of dead workers, processes cancellations, and moves finished
tasks to the history.

For high availability, run several masters. They elect a leader, and a standby
takes over when the leader stops or dies, or within five seconds if its machine
goes silent.

Each master serves the HTTP API and the web UI on --api-listen. Both require a
token from "mw token"; "mw ui" opens the UI. The master also logs a sign-in
link that works once.

Without an access file, a master on loopback stores a token in $MW_DATA, which
your Python and TypeScript programs use by default.

The first master creates the cluster's blob store in $MW_DATA/blobs. During an
outage of the store, a master spools the output of remote workers below
$MW_DATA. On SIGTERM, SIGHUP or Ctrl-C it hands over to a standby and exits.

Examples:
   mw master & mw master &
   mw master --retention 24h --retain-tasks 50000`,
		Flags: slices.Concat([]cli.Flag{
			&cli.StringFlag{Name: "listen", Value: "127.0.0.1:0", Usage: "serve the health check, metrics and sign-in link on `ADDR`; port 0 picks a free port"},
			&cli.IntFlag{Name: "max-waiting", Value: limits.DefaultBacklogTasks, Usage: "reject submits while `N` tasks are waiting in the cluster"},
			&cli.StringFlag{Name: "max-waiting-bytes", Value: task.SizeText(limits.DefaultBacklogBytes), Usage: "reject submits while the waiting tasks take `SIZE` in total"},
			&cli.DurationFlag{Name: "retention", Value: time.Hour, Usage: "move finished tasks to the history after `D`"},
			&cli.IntFlag{Name: "retain-tasks", Value: 10_000, Usage: "move the oldest finished tasks to the history early if there are more than `N`"},
			&cli.IntFlag{Name: "retain-bytes", Value: 256 << 20, Usage: "exempt up to `N` bytes of tasks with results over 1 KiB from --retain-tasks; servers keep them in memory"},
			&cli.IntFlag{Name: "reserve-bytes", Value: 1 << 30, Usage: "reject submits with --key-for while `N` bytes of finished tasks are kept for their keys; child tasks and the records of other keys each have an equal budget"},
			&cli.DurationFlag{Name: "history", Value: 30 * 24 * time.Hour, Usage: "keep tasks in the history for `D`; 0 disables the history", DefaultText: "30d"},
			&cli.IntFlag{Name: "history-tasks", Value: 100_000, Usage: "keep the newest `N` tasks in the history, and up to half as many older failures"},
			&cli.IntFlag{Name: "history-bytes", Value: 64 << 20, Usage: "limit the history to `N` bytes, plus half as much for older failures; servers keep it in memory"},
			&cli.IntFlag{Name: "max-lost", Value: 5, Usage: "end a task in the state \"dead\" after `N` workers have died with it; after the first two, a death counts only if the worker was running no other task; 1 also disables prefetching"},
			advertiseFlag(),
			portsFlag(),
			metricsFlag(),
			cmdline.InsecureFlag(),
			cmdline.SharedFlag("read the status and metrics, and load the web UI"),
			cmdline.SharedGroupFlag(),
		}, apiFlags(), cmdline.ServiceFlags()),
		Action: func(c *cli.Context) error {
			cfg, err := MasterConfig(c)
			if err != nil {
				return err
			}
			ctx, stop := interrupt.ServiceContext(c.Context)
			defer stop()
			socket.RunsOnlyOwnCode()
			m, err := cmdline.RetryBind(master.New, cfg)
			if err != nil {
				return err
			}
			machine.ShareProcessors()
			go adaptProcessors(ctx, nextCollection, processCPUTime) // ends with ctx
			addGCHeadroom()
			gate := newGate(c, cfg.Coordinator, cfg.Log)
			stopMetrics, err := serveMetrics(c, m.Metrics(), gate)
			if err != nil {
				return err
			}
			defer stopMetrics()
			url, stopAPI, err := serveAPI(c, m, m.TaskMetrics(), cfg.Coordinator, cmdline.StateDir(), gate, cfg.Log)
			if err != nil {
				return err
			}
			defer stopAPI()
			if url != "" {
				m.AdvertiseAPI(url)
				cfg.Log.Info().Str("url", url).Msg("serving the HTTP API and the web UI")
				serveSignInLink(m, cfg, url)
			}
			host.NotifyStarted(cfg.Log)
			c.Context = ctx
			if err := checkConnectivity(c, cfg.Coordinator, 0); err != nil {
				return interrupt.IgnoreCancellation(ctx, err)
			}
			if needsLocalLogin(c, cfg.Coordinator, url) {
				defer offerLocalLogin(ctx, cfg.Coordinator, url, cfg.Log)()
			}
			return interrupt.IgnoreCancellation(ctx, m.Run(ctx))
		},
	}
}

func MasterConfig(c *cli.Context) (master.Config, error) {
	cfg := master.Config{
		Listen:       c.String("listen"),
		Shared:       c.Bool("shared"),
		SharedGroup:  c.String("shared-group"),
		Version:      cmdline.Version(c),
		Retention:    c.Duration("retention"),
		RetainTasks:  c.Int("retain-tasks"),
		RetainBytes:  c.Int("retain-bytes"),
		ReserveBytes: c.Int("reserve-bytes"),
		MaxLost:      c.Int("max-lost"),
		MaxWaiting:   int64(c.Int("max-waiting")),

		History:      c.Duration("history"),
		HistoryTasks: c.Int("history-tasks"),
		HistoryBytes: c.Int("history-bytes"),
	}
	if err := cmdline.NoArguments(c); err != nil {
		return cfg, err
	}
	if err := cmdline.CheckListen(c, cfg.Listen, "anyone who connects can see the master's status"); err != nil {
		return cfg, err
	}
	counts := []string{"retain-tasks", "retain-bytes", "reserve-bytes", "history-tasks", "history-bytes", "max-lost", "max-waiting"}
	if err := cmdline.Positive(c, counts...); err != nil {
		return cfg, err
	}
	size, err := cmdline.SizeFlag(c, "max-waiting-bytes")
	if err != nil {
		return cfg, err
	}
	if cfg.MaxWaitingBytes = size; size == 0 {
		return cfg, cmdline.Usagef(c, "--max-waiting-bytes is 0, must be at least 1")
	}
	if err := cmp.Or(cmdline.Positive(c, "retention"), cmdline.NotNegative(c, "history")); err != nil {
		return cfg, err
	}
	cfg.History = cmp.Or(cfg.History, -1) // a negative value disables the history
	if cfg.Log, err = cmdline.NewLogger(c, zerolog.InfoLevel); err != nil {
		return cfg, err
	}
	if cfg.Advertise, err = readHost(c, "advertise"); err != nil {
		return cfg, err
	}
	if cfg.Ports, err = readPorts(c); err != nil {
		return cfg, err
	}
	if cfg.DefaultStore, err = defaultStore(cfg.Log); err != nil {
		return cfg, err
	}
	cfg.KeyFile, _ = connect.KeyFile(c)
	cfg.CAFile = cmdline.Global(c, "tls-ca")
	cfg.CertFile, cfg.APICertFile = cmdline.Global(c, "tls-cert"), c.String("api-cert")
	cfg.Coordinator, err = connect.Config(c, cfg.Log)
	return cfg, err
}

// defaultStore returns the directory in which the first master creates the blob store, or "" if there is none.
func defaultStore(log zerolog.Logger) (string, error) {
	switch dir := os.Getenv(host.StoreVariable); {
	case dir == "none":
		return "", nil
	case dir != "":
		return filepath.Abs(dir)
	case cmdline.StateDir() == "":
		log.Warn().Msg("this master has no data directory, so it cannot create a blob store; set MW_DATA")
		return "", nil
	}
	return filepath.Abs(filepath.Join(cmdline.StateDir(), "blobs"))
}
