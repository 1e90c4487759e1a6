package daemoncmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/local"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

func DevCommand() *cli.Command {
	return &cli.Command{
		Name:      "dev",
		Usage:     "run a complete queue in one process, for development",
		UsageText: "mw dev [flags]",
		Description: `Starts a server, two masters and several workers, and prints commands to try in
another terminal.

The data is temporary: without --data, all tasks and schedules are discarded on
exit. Only your own account and root can connect, unless you add --shared or
listen on a network address.

Ctrl-C or closing the terminal stops everything. Running commands get 10 seconds
to exit; a second Ctrl-C kills them.

Examples:
   mw dev
   mw dev --workers 5 --slots 2 --data ~/mw-dev
   mw dev --listen 127.0.0.1:0     use a free port if 2181 is taken`,
		Flags: append([]cli.Flag{
			&cli.IntFlag{Name: "workers", Value: 3, Usage: "run `N` workers"},
			&cli.IntFlag{Name: "slots", Value: 2, Usage: "give each worker `N` slots"},
			&cli.StringFlag{Name: "data", Usage: "store data in `DIR`", DefaultText: "a temporary directory, removed on exit"},
			&cli.StringFlag{Name: "listen", Value: "127.0.0.1:2181", Usage: "listen on `ADDR`; port 0 picks a free port"},
			cmdline.SharedFlag("run commands as you"),
			apiListenFlag(),
			containerRuntimeFlag(),
			cmdline.InsecureFlag(),
		}, cmdline.LogFlags()...),
		Action: cmdline.WithoutArguments(func(c *cli.Context) (err error) {
			cfg, err := devConfig(c)
			if err != nil {
				return err
			}
			ctx, stop := interrupt.ServiceContext(c.Context)
			defer stop()
			var who string
			cfg.Shared, who = devAccess(c)
			isTemporary := cfg.Dir == ""
			if isTemporary {
				if cfg.Dir, err = os.MkdirTemp("", "mw-dev-"); err != nil {
					return err
				}
				defer removeLiveDir(cfg.Dir)
			}
			started := sync.OnceFunc(connect.AnnounceDevStartup())
			defer started()
			q, err := cmdline.RetryBind(local.Open, cfg)
			if errors.Is(err, socket.ErrNoLookup) {
				return err
			}
			if err != nil {
				return cmdline.WithHint(err, "use --listen 127.0.0.1:0 for a free port, or --data for another directory")
			}
			notify := cmdline.Notifier(c, cfg.Log.Level(zerolog.InfoLevel))
			quiet := context.AfterFunc(ctx, func() { notify("stopping: commands have 10s to exit; press Ctrl-C again to kill them") })
			defer quiet()
			file, _ := access.Find() // Errors are ignored, because "mw dev" only mentions the access file and does not use it.
			running, abort := context.WithCancel(ctx)
			defer abort()
			go func() { // returns when its context is done
				defer started()
				awaitDevRoles(running, q.Coordinator(), cfg.Workers)
			}()
			ran := make(chan error, 1)
			go func() { ran <- q.Run(running) }() // returns when its context is done
			api, link, stopAPI, err := serveDevAPI(ctx, c, q, cfg)
			if err != nil {
				abort()
				<-ran
				return interrupt.IgnoreCancellation(ctx, err)
			}
			defer stopAPI()
			printDev(c.App.Writer, cfg, devSummary{addr: q.Coordinator().Servers[0], accessFile: file, who: who, api: api, link: link, isTemporary: isTemporary})
			select {
			case err := <-ran:
				return interrupt.IgnoreCancellation(ctx, err)
			case sig := <-interrupt.Second(ctx): // the supervisor kills the commands when this process exits
				return cmdline.Exit(128 + int(sig))
			}
		}),
	}
}

// removeLiveDir removes a directory that may still be in use, as it is after a second signal.
// It renames the directory first, so that the queue cannot add a file during the removal.
func removeLiveDir(dir string) {
	if renamed := dir + ".removed"; os.Rename(dir, renamed) == nil {
		dir = renamed
	}
	os.RemoveAll(dir)
}

// awaitDevRoles returns once a master is active and all workers have registered, or when ctx is done.
func awaitDevRoles(ctx context.Context, servers coordinator.Config, workers int) {
	sessions := coordinator.NewClient(servers)
	defer sessions.Close()
	isReady := func() bool { // An error counts as "not yet".
		s, err := sessions.Session(ctx)
		if err != nil {
			return false
		}
		_, leads, _ := s.Exists(ctx, task.MasterPath)
		registered, _, _ := s.Children(ctx, task.WorkersPath)
		return leads && len(registered) >= workers
	}
	for !isReady() && interrupt.Sleep(ctx, connect.DevPollInterval) {
	}
}

func devConfig(c *cli.Context) (local.Config, error) {
	cfg := local.Config{
		Listen:  c.String("listen"),
		Masters: 2,
		Workers: c.Int("workers"),
		Slots:   c.Int("slots"),
	}
	if err := cmdline.Positive(c, "workers", "slots"); err != nil {
		return cfg, err
	}
	// Only a longer timeout applies. It keeps tasks running on a machine that stalls.
	if timeout, err := cmdline.GlobalDuration(c, "session-timeout", 0); err == nil && timeout > 5*time.Second {
		cfg.SessionTimeout = min(timeout, time.Minute) // the server's maximum
	}
	err := cmdline.CheckListen(c, cfg.Listen, "anyone who connects can run commands on this machine")
	if err != nil {
		return cfg, err
	}
	if dir := c.String("data"); dir != "" {
		if cfg.Dir, err = filepath.Abs(dir); err != nil {
			return cfg, err
		}
	}
	if cfg.Guard, err = cmdline.GuardArgv(); err != nil {
		return cfg, err
	}
	if cfg.ContainerRuntime, err = readContainerRuntime(c, cfg.Guard); err != nil {
		return cfg, err
	}
	cfg.Log, err = cmdline.NewLogger(c, zerolog.WarnLevel)
	return cfg, err
}

// A devSummary holds the facts that "mw dev" prints at start-up, apart from its configuration.
type devSummary struct {
	addr        string
	accessFile  string // this machine's access file, if any; clients of "mw dev" must ignore it
	who         string // who can submit
	api         connect.Login
	link        string // opens the web UI
	isTemporary bool
}

// printDev prints the start-up summary and some commands to try.
func printDev(w io.Writer, cfg local.Config, s devSummary) {
	fmt.Fprintf(w, "server    %s\n", s.addr)
	fmt.Fprintf(w, "masters   %d: one active, one standby\n", cfg.Masters)
	fmt.Fprintf(w, "workers   %d (slots per worker: %d)\n", cfg.Workers, cfg.Slots)
	fmt.Fprintf(w, "data      %s\n", cfg.Dir)
	if s.isTemporary {
		fmt.Fprint(w, "          temporary: tasks and schedules are deleted on exit; --data DIR keeps them\n")
	}
	fmt.Fprintf(w, "access    %s\n", s.who)
	if s.api.URL != "" {
		fmt.Fprintf(w, "API       %s\ntoken     %s\n", s.api.URL, s.api.Token)
		fmt.Fprintf(w, "web UI    %s\n", s.link)
	}
	fmt.Fprint(w, "\nIn another terminal:\n")
	if saved, _ := connect.ReadLogin(connect.LoginPath()); s.addr != "127.0.0.1:2181" || saved.URL != "" {
		fmt.Fprintf(w, "   export MW_SERVERS=%s\n", s.addr)
	}
	if s.accessFile != "" {
		fmt.Fprintf(w, "   export MW_ACCESS=none        otherwise commands use %s\n", s.accessFile)
	}
	fmt.Fprint(w, `   mw submit 'echo hello from $MW_WORKER'
   mw submit --detach 'sleep 30; echo done'
   mw ps
   mw workers
   mw ui                        open the web UI
   mw doctor                    diagnose problems

Press Ctrl-C here to stop everything.
`)
}
