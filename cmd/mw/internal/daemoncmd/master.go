// Package daemoncmd implements the commands that run the task queue's processes: master, worker,
// dev and guard.
package daemoncmd

import (
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/daemon"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/machine"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/web"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

func MasterCommand() *cli.Command {
	return &cli.Command{
		Name:      "master",
		Usage:     "assign tasks to workers; one of several leads",
		UsageText: "mw master [flags]",
		Description: `One master leads, the others take over when it stops or its session ends. The
leader assigns waiting tasks to workers with free slots, by priority and age,
moves the tasks of workers that died, carries out cancels, and moves finished
tasks into the history, where all commands find them.

Logs the address of its page, which shows tasks, workers and queues in a
browser. The key in it works once; then the next one is logged.

Keeps nothing on disk. SIGTERM, SIGHUP and Ctrl-C hand over and end it.

Examples:
   mw master & mw master &
   mw master --retention 24h --retain-tasks 50000`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "listen", Value: "127.0.0.1:0", Usage: "serve the page, health and counts over HTTP on `ADDR`; port 0 picks a free one"},
			&cli.DurationFlag{Name: "retention", Value: time.Hour, Usage: "move finished tasks into the history after `D`"},
			&cli.IntFlag{Name: "retain-tasks", Value: 10_000, Usage: "move them sooner when there are more than `N`, the oldest first"},
			&cli.DurationFlag{Name: "history", Value: 30 * 24 * time.Hour, Usage: "keep the history for `D`; 0: delete finished tasks", DefaultText: "30d"},
			&cli.IntFlag{Name: "history-tasks", Value: 100_000, Usage: "keep `N` tasks in the history, the newest"},
			&cli.IntFlag{Name: "history-bytes", Value: 64 << 20, Usage: "keep at most `N` bytes of it, which servers hold in memory"},
			&cli.IntFlag{Name: "max-lost", Value: 5, Usage: "give a task up as dead after `N` workers died while they ran it; from the third on, only if nothing else ran there"},
			metricsFlag(),
			daemon.InsecureFlag(),
		}, cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			cfg, err := MasterConfig(c)
			if err != nil {
				return err
			}
			ctx, stop := interrupt.HangupContext(c.Context, 0)
			defer stop()
			m, err := daemon.RetryBind(master.New, cfg)
			if err != nil {
				return err
			}
			machine.ShareProcessors()
			stopMetrics, err := serveMetrics(c, m.Metrics())
			if err != nil {
				return err
			}
			defer stopMetrics()
			page, err := servePage(m, cfg) // logs its address, so it comes after what may fail
			if err != nil {
				return err
			}
			defer page.Close()
			c.Context = ctx
			if err := reachable(c, cfg.Coordinator); err != nil {
				return interrupt.IgnoreCancellation(ctx, err)
			}
			return interrupt.IgnoreCancellation(ctx, m.Run(ctx))
		},
	}
}

func MasterConfig(c *cli.Context) (master.Config, error) {
	cfg := master.Config{
		Listen:      c.String("listen"),
		Version:     cmdline.Version(c),
		Retention:   c.Duration("retention"),
		RetainTasks: c.Int("retain-tasks"),
		MaxLost:     c.Int("max-lost"),

		History:      c.Duration("history"),
		HistoryTasks: c.Int("history-tasks"),
		HistoryBytes: c.Int("history-bytes"),
	}
	if err := cmdline.NoArguments(c); err != nil {
		return cfg, err
	}
	if err := daemon.CheckListen(c, cfg.Listen, "anyone there can see what the master does"); err != nil {
		return cfg, err
	}
	for _, name := range []string{"retain-tasks", "history-tasks", "history-bytes", "max-lost"} {
		if n := c.Int(name); n < 1 {
			return cfg, cmdline.Usagef(c, "--%s is %d, must be at least 1", name, n)
		}
	}
	if cfg.Retention <= 0 {
		return cfg, cmdline.Usagef(c, "--retention is %s, must be more than 0", cfg.Retention)
	}
	switch {
	case cfg.History < 0:
		return cfg, cmdline.Usagef(c, "--history is %s, must not be negative", cfg.History)
	case cfg.History == 0:
		cfg.History = -1 // none
	}
	var err error
	if cfg.Log, err = cmdline.NewLogger(c, zerolog.InfoLevel); err != nil {
		return cfg, err
	}
	cfg.KeyFile, _ = connect.KeyFile(c)
	cfg.Coordinator, err = connect.Config(c, cfg.Log)
	return cfg, err
}

// servePage has the master serve the page, and logs the address that opens it, with its key.
func servePage(m *master.Master, cfg master.Config) (*web.Page, error) {
	page, err := web.New(web.Config{
		Board:       m.View,
		Coordinator: cfg.Coordinator,
		Addr:        coordinator.Advertise(m.Addr()),
		Tell:        func(address string) { cfg.Log.Info().Str("addr", address).Msg("page, for one browser") },
		Log:         cfg.Log,
	})
	if err == nil {
		m.ServePage(page)
	}
	return page, err
}
