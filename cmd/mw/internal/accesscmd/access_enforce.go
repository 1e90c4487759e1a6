package accesscmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/mwqueue/mw/access"
	"github.com/mwqueue/mw/access/acl"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/urfave/cli/v2"
)

func accessEnforceCommand() *cli.Command {
	return &cli.Command{
		Name:      "enforce",
		Usage:     "close a running queue to all without an access file",
		UsageText: "mw access enforce [flags]",
		Description: `From then on the service permits each machine what its role may do, and others
nothing. The queue goes on meanwhile. Needed once, for a queue that was there
before the access files, and after "mw access rotate" where files have
passwords. A new queue is closed from the start.

To move a running queue without a stop:
   1. restart the servers with their files, as "mw server --insecure"
   2. restart masters and workers with theirs, and give clients theirs
   3. mw access enforce
   4. restart the servers without --insecure
With passwords, of "mw access new --digest", 2 and 3 are enough.

Runs where the authority is, or with the access file of a server. Identities
that you have added to /access stay.

Examples:
   mw access enforce
   mw access enforce --undo      everybody may do everything again`,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: "undo", Usage: "open the queue to everybody again"},
			&cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "go on though masters or workers have no access file"},
			authorityFlag(),
		}, cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			if err := cmdline.NoArguments(c); err != nil {
				return err
			}
			cfg, file, err := serverIdentity(c)
			if err != nil {
				return err
			}
			return reached(c, cfg, func(q acl.Queue) error {
				if file.Formerly != "" { // the service may know no other yet
					if err := q.Client.AddAuth(c.Context, access.Digest, []byte(file.Formerly)); err != nil {
						return err
					}
				}
				if c.Bool("undo") {
					return openQueue(c, q)
				}
				return closeQueue(c, q, file.Identities)
			})
		},
	}
}

// serverIdentity says how to reach the service as a server: with this machine's file, if it is a
// server's, else with one that the authority makes for the moment.
func serverIdentity(c *cli.Context) (coordinator.Config, *access.File, error) {
	path, file, err := connect.AccessFile(c)
	if err != nil {
		return coordinator.Config{}, nil, err
	}
	cfg, _, err := connect.QuietConfig(c)
	if err != nil || file != nil && file.Role == task.RoleServer && c.String("authority") == "" {
		return cfg, file, err
	}
	at, err := authorityPath(c)
	if err != nil {
		return cfg, nil, err
	}
	authority, err := access.OpenAuthority(at)
	if errors.Is(err, fs.ErrNotExist) {
		have := "there is no access file here"
		if file != nil {
			have = fmt.Sprintf("%s is a %s's", path, file.Role)
		}
		return cfg, nil, &cmdline.Failure{
			Err:  fmt.Errorf("%w: it takes the authority or a server's access file; %s, and %s is not there", coordinator.ErrNoAuth, have, at),
			Code: cmdline.ExitDenied, Hint: `run it where "mw access new" was run, or name the authority's file with --authority`,
		}
	}
	if err != nil {
		return cfg, nil, err
	}
	if file, err = authority.Own(); err != nil {
		return cfg, nil, err
	}
	if cmdline.Global(c, "servers") == "" {
		if cfg.Servers, cfg.Chroot, err = coordinator.ParseServers(file.Servers); err != nil {
			return cfg, nil, err
		}
	}
	if file.Identity == access.X509 {
		cfg.Dial, cfg.Auth = file.Dial, nil
		return cfg, file, nil
	}
	cfg.Auth = func() (scheme, secret string) { return access.Digest, file.User }
	cfg.Dial, _, err = connect.TLSDialer(c) // and not as another authority's file says
	return cfg, file, err
}

// reached calls do with a connection that has the identity of a server.
func reached(c *cli.Context, cfg coordinator.Config, do func(acl.Queue) error) error {
	whole := connect.ZKClientConfigFrom(cfg)
	whole.Chroot = ""
	var conn *client.Client
	err := connect.WithTimeout(c, func(ctx context.Context) (err error) {
		conn, err = client.Dial(ctx, whole)
		return err
	})
	if errors.Is(err, access.ErrNoTLS) {
		return cmdline.WithHint(err, `first restart the servers with their access files, as "mw server --insecure", then masters, workers and clients with theirs`)
	}
	if err != nil {
		return err
	}
	defer conn.Close()
	err = do(acl.Queue{Client: conn, Chroot: cfg.Chroot})
	switch {
	case errors.Is(err, acl.ErrNoQueue):
		return &cmdline.Failure{Err: fmt.Errorf("%w at %s", err, strings.Join(cfg.Servers, ",")+cfg.Chroot), Code: cmdline.ExitNoServer, Hint: `a new one is closed from the start: "mw master" makes it, with its access file`}
	case errors.Is(err, acl.ErrNotServer):
		return &cmdline.Failure{Err: err, Code: cmdline.ExitDenied, Hint: "the servers take certificates of another authority, or connections without any"}
	case client.CodeOf(err) == wire.NoAuth:
		return &cmdline.Failure{Err: fmt.Errorf("%w: %w", coordinator.ErrNoAuth, err), Code: cmdline.ExitDenied, Hint: "the queue belongs to another authority, whose server can change that"}
	}
	return err
}

func closeQueue(c *cli.Context, q acl.Queue, ids task.Identities) error {
	strangers, err := q.Strangers(c.Context)
	if err != nil {
		return err
	}
	if len(strangers) > 0 && !c.Bool("yes") {
		return &cmdline.Failure{
			Err:  fmt.Errorf("%s would be locked out, having no access file", aFew(strangers)),
			Code: cmdline.ExitFailed, Hint: "restart each with its file, wait for those that are ending, and repeat this; --yes goes on all the same, as for certificates that /access names",
		}
	}
	var last acl.Pass
	began := time.Now()
	q.Passed = func(p acl.Pass) {
		if last = p; p.Changed > 0 && time.Since(began) > 3*time.Second { // there are many
			console.Notef("closed %d of %d znodes, looking again for what has come meanwhile", p.Changed, p.Seen)
		}
	}
	if err := q.Close(c.Context, ids); err != nil {
		return err
	}
	if len(last.Others) > 0 {
		console.Notef("warning: other programs use this service (%s), so / stays open, and whoever reaches it can become the queue's master: give the queue a path of its own, as in --servers HOST:PORT/mw", aFew(last.Others))
	}
	if last.Changed > 0 {
		console.Notef("warning: some programs go on creating znodes that are open to everybody (%d in the last moment): have them set ACLs, as docs/tree.md says, and repeat this", last.Changed)
	}
	fmt.Fprintf(c.App.Writer, "closed to all without an access file: %d znodes\n", last.Seen)
	return nil
}

func openQueue(c *cli.Context, q acl.Queue) error {
	if err := q.Open(c.Context); err != nil {
		return err
	}
	fmt.Fprintln(c.App.Writer, "open: whoever reaches the servers may do everything")
	return nil
}

// aFew lists the first of the names, and how many more there are.
func aFew(names []string) string {
	const most = 5
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}
