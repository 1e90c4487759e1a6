package daemoncmd

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/mwqueue/mw/access"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/daemon"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/local"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

func DevCommand() *cli.Command {
	return &cli.Command{
		Name:      "dev",
		Usage:     "run a whole queue in one process, to try things out",
		UsageText: "mw dev [flags]",
		Description: `Starts a server, two masters and some workers, and prints what to type in
another terminal. Ctrl-C, or the end of the terminal, ends all of it; commands
have 10 seconds to end, or until Ctrl-C comes again. Without --data everything
is forgotten then.

Examples:
   mw dev
   mw dev --workers 5 --slots 2 --data ~/mw-dev
   mw dev --listen 127.0.0.1:0     beside another server`,
		Flags: append([]cli.Flag{
			&cli.IntFlag{Name: "workers", Value: 3, Usage: "run `N` workers"},
			&cli.IntFlag{Name: "slots", Value: 2, Usage: "give each worker `N` slots"},
			&cli.StringFlag{Name: "data", Usage: "keep data in `DIR`", DefaultText: "a temporary directory, removed at the end"},
			&cli.StringFlag{Name: "listen", Value: "127.0.0.1:2181", Usage: "serve on `ADDR`; port 0 picks a free one"},
			daemon.InsecureFlag(),
		}, cmdline.LogFlags()...),
		Action: func(c *cli.Context) (err error) {
			if err := cmdline.NoArguments(c); err != nil {
				return err
			}
			cfg, err := devConfig(c)
			if err != nil {
				return err
			}
			ctx, stop := interrupt.HangupContext(c.Context, 0)
			defer stop()
			if cfg.Dir == "" {
				if cfg.Dir, err = os.MkdirTemp("", "mw-dev-"); err != nil {
					return err
				}
				defer os.RemoveAll(cfg.Dir)
			}
			var page string
			cfg.Page = func(address string) {
				if page == "" {
					page = address
					return
				}
				console.Notef("the next browser takes %s", address)
			}
			q, err := daemon.RetryBind(local.Open, cfg)
			if err != nil {
				return cmdline.WithHint(err, "--listen 127.0.0.1:0 takes a free port, --data another directory")
			}
			tell := cmdline.Notifier(c, cfg.Log.Level(zerolog.InfoLevel))
			quiet := context.AfterFunc(ctx, func() { tell("stopping: commands have 10s to end; Ctrl-C again kills") })
			defer quiet()
			file, _ := access.Find() // whatever is wrong with it: nobody here uses it
			printDev(c.App.Writer, cfg, q.Coordinator().Servers[0], page, file)
			ran := make(chan error, 1)
			go func() { ran <- q.Run(ctx) }() // ends with ctx, or the program
			select {
			case err := <-ran:
				return interrupt.IgnoreCancellation(ctx, err)
			case sig := <-interrupt.Second(ctx): // the commands are killed when the program ends
				return cmdline.Exit(128 + int(sig))
			}
		},
	}
}

func devConfig(c *cli.Context) (local.Config, error) {
	cfg := local.Config{
		Listen:  c.String("listen"),
		Masters: 2,
		Workers: c.Int("workers"),
		Slots:   c.Int("slots"),
	}
	for _, name := range []string{"workers", "slots"} {
		if n := c.Int(name); n < 1 {
			return cfg, cmdline.Usagef(c, "--%s is %d, must be at least 1", name, n)
		}
	}
	err := daemon.CheckListen(c, cfg.Listen, "anyone there can run commands here")
	if err != nil {
		return cfg, err
	}
	if dir := c.String("data"); dir != "" {
		if cfg.Dir, err = filepath.Abs(dir); err != nil {
			return cfg, err
		}
	}
	if cfg.Guard, err = daemon.GuardArgv(); err != nil {
		return cfg, err
	}
	cfg.Log, err = cmdline.NewLogger(c, zerolog.WarnLevel)
	return cfg, err
}

// printDev says what runs and what to type. file is this machine's access file, which is
// not for this queue.
func printDev(w io.Writer, cfg local.Config, addr, page, file string) {
	fmt.Fprintf(w, "server    %s\n", addr)
	fmt.Fprintf(w, "masters   %d: one leads, one stands by\n", cfg.Masters)
	fmt.Fprintf(w, "workers   %d with %d slots each\n", cfg.Workers, cfg.Slots)
	fmt.Fprintf(w, "data      %s\n", cfg.Dir)
	fmt.Fprintf(w, "page      %s\n\nIn another terminal:\n", page)
	if addr != "127.0.0.1:2181" {
		fmt.Fprintf(w, "   export MW_SERVERS=%s\n", addr)
	}
	if file != "" {
		fmt.Fprintf(w, "   export MW_ACCESS=none        else commands use %s\n", file)
	}
	fmt.Fprint(w, `   mw submit 'echo hello from $MW_WORKER'
   mw submit --detach 'sleep 30; echo done'
   mw ps
   mw workers
   mw doctor                    when something is wrong

Ctrl-C here ends all of it.
`)
}
