// Package hostcmd implements "mw cluster", which sets up and runs the hosts of a production cluster.
package hostcmd

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/worker"
	"github.com/urfave/cli/v2"
)

// A WorkerParser returns the configuration that "mw worker" would have with the given flags.
type WorkerParser func(c *cli.Context, flags []string) (worker.Config, error)

// Command returns the "mw cluster" command.
func Command(parseWorker WorkerParser) *cli.Command {
	return &cli.Command{
		Name:      "cluster",
		Usage:     "set up a production cluster with one command per host",
		UsageText: "mw cluster [ls]\n   mw cluster init\n   mw cluster join TOKEN\n   mw cluster token|accounts|remove|rotate|restore|run",
		Description: `"mw cluster init" starts the first host, and prints the commands that add more
hosts. The cluster has TLS, the HTTP API, the web UI and a blob store, and it
renews its own certificates. Three servers make it highly available.

Servers listen on the TCP ports 2181, 2888, 7181 and 7182. All hosts listen on
the ports 7200 to 7299. Run ls, token, remove and rotate on any server.

Examples:
   sudo mw cluster init --systemd
   sudo mw cluster join --systemd TOKEN
   sudo mw cluster ls`,
		Flags: cmdline.GlobalFlags(),
		Subcommands: []*cli.Command{
			initCommand(parseWorker),
			joinCommand(parseWorker),
			{
				Name: "ls", Usage: "list the hosts", UsageText: "mw cluster ls [flags]",
				Description: `This is the same as "mw cluster" without a subcommand.`,
				Flags:       cmdline.GlobalFlags(),
				Action:      listHosts,
			},
			tokenCommand(),
			accountsCommand(),
			{
				Name: "remove", Usage: "remove a host", UsageText: "mw cluster remove [flags] NAME",
				Description: `A server leaves the ensemble. A running host finishes its tasks, stops, and
deletes its credentials. A copy of its certificate stays valid until it expires,
or until "mw cluster rotate --finish". If the removal affects running tasks, the
blob store or high availability, the command warns, and asks on a terminal.`,
				Flags:  append([]cli.Flag{yesFlag()}, cmdline.ServiceFlags()...),
				Action: removeHost,
			},
			{
				Name: "rotate", Usage: "replace the certificate authority", UsageText: "mw cluster rotate [--finish]",
				Description: `Creates a new authority. All hosts renew their certificates without a restart.
Old certificates and join tokens stay valid until you run it with --finish.`,
				Flags: append([]cli.Flag{
					&cli.BoolFlag{Name: "finish", Usage: "reject the old authority; fails while a host still uses it"},
					yesFlag(),
				}, cmdline.ServiceFlags()...),
				Action: cmdline.WithoutArguments(rotate),
			},
			restoreCommand(parseWorker),
			runCommand(),
		},
		Action: listHosts,
	}
}

// withRegistry connects with this machine's access file, and calls the do function.
func withRegistry(c *cli.Context, do func(*enroll.Registry) error) error {
	return useRegistry(c, true, do)
}

// withAnyRegistry is like withRegistry, but also accepts a cluster without access files.
func withAnyRegistry(c *cli.Context, do func(*enroll.Registry) error) error {
	return useRegistry(c, false, do)
}

func useRegistry(c *cli.Context, needsAccessFile bool, do func(*enroll.Registry) error) error {
	const hint = `run this command on a server, as the user who ran "mw cluster init" or "mw cluster join"`
	cfg, connected, err := connect.QuietConfig(c)
	if err != nil {
		return err
	}
	if needsAccessFile && cfg.Dial == nil {
		return &cmdline.Failure{Err: errors.New("managing hosts requires a server's access file"), Code: cmdline.ExitDenied, Hint: hint}
	}
	registry := enroll.Open(cfg, cfg.Log)
	defer registry.Close()
	if err := connect.WithTimeout(c, registry.Connect); err != nil {
		return err
	}
	connected()
	if err = do(registry); errors.Is(err, coordinator.ErrNoAuth) {
		return cmdline.WithHint(err, hint)
	}
	return err
}

func listHosts(c *cli.Context) error {
	if err := cmp.Or(cmdline.NoArguments(c), cmdline.CheckOutput(c)); err != nil {
		return err
	}
	return withRegistry(c, func(r *enroll.Registry) error {
		hosts, err := r.Hosts(c.Context)
		if err != nil {
			return err
		}
		return cmdline.Listing[enroll.HostStatus]{
			Rows:   hosts,
			Header: []string{"NAME", "ROLE", "ADDRESS", "STATE", "JOINED"},
			Cells: func(h enroll.HostStatus) []string {
				state := "down"
				if h.Up {
					state = "up"
				}
				role := string(h.Role)
				if h.Temporary {
					role += ",temporary"
				}
				return []string{h.Name, role, h.Address, state, h.Joined.Local().Format(time.DateOnly)}
			},
			ID: func(h enroll.HostStatus) string { return h.Name },
		}.Print(c)
	})
}

func rotate(c *cli.Context) error {
	return withRegistry(c, func(r *enroll.Registry) error {
		if c.Bool("finish") {
			if err := confirmLockout(c, r); err != nil {
				return err
			}
		}
		if err := r.Rotate(c.Context, c.Bool("finish")); err != nil {
			return err
		}
		if c.Bool("finish") {
			console.Notef("the servers reject the old authority within seconds")
		} else {
			console.Notef(`the hosts are renewing their certificates; in a minute, run "mw cluster rotate --finish"`)
			console.Notef(`that revokes all earlier join tokens, and all earlier files from "mw access issue"`)
		}
		return nil
	})
}

// confirmLockout names the running workers whose credentials a finished rotation may revoke.
func confirmLockout(c *cli.Context, r *enroll.Registry) error {
	names, err := r.UnlistedWorkers(c.Context)
	if err != nil || len(names) == 0 {
		return err
	}
	return confirmLosses(c, []string{
		"these workers are not hosts of the cluster, and are locked out if they use an access file from before the rotation: " + strings.Join(names, ", "),
	})
}
