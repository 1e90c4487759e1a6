package accesscmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/internal/security/access/acl"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/urfave/cli/v2"
)

func accessEnforceCommand() *cli.Command {
	return &cli.Command{
		Name:      "enforce",
		Usage:     "require access files on an existing queue",
		UsageText: "mw access enforce [flags]",
		Description: `Sets ACLs so that each machine can do only what its role permits, and clients
without an access file are rejected. The queue keeps running.

Run this once for a queue that was created without access files. With password
files (--digest), also run it after "mw access rotate". A queue that is created
with access files enforces them from the start.

To migrate a running queue without downtime:
   1. Restart the servers with their access files and --insecure.
   2. Restart masters and workers with their files. Give clients their files.
   3. Run "mw access enforce".
   4. Restart the servers without --insecure.
If the access files hold passwords (--digest), only steps 2 and 3 are needed.

Run it on the machine that has the authority, or with a server's access file.
Identities that you added to the znode /access are kept.

Examples:
   mw access enforce
   mw access enforce --undo      remove all restrictions`,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: "undo", Usage: "remove all access restrictions from the queue"},
			&cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "continue even if some masters or workers have no access file"},
			authorityFlag(),
		}, cmdline.ServiceFlags()...),
		Action: cmdline.WithoutArguments(func(c *cli.Context) error {
			cfg, file, err := serverIdentity(c)
			if err != nil {
				return err
			}
			return withQueue(c, cfg, func(q acl.Queue) error {
				if file.Formerly != "" { // during a rotation, the ACLs may list only the old password
					if err := q.Client.AddAuth(c.Context, access.Digest, []byte(file.Formerly)); err != nil {
						return err
					}
				}
				if c.Bool("undo") {
					return removeACLs(c, q)
				}
				return enforceACLs(c, q, file.Identities)
			})
		}),
	}
}

// serverIdentity returns connection settings with the server role. It uses this machine's access
// file if that file has the server role. Otherwise it issues a temporary access file from the
// authority.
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
		have := "this machine has no access file"
		if file != nil {
			have = fmt.Sprintf("%s has the role %s", path, file.Role)
		}
		return cfg, nil, &cmdline.Failure{
			Err:  fmt.Errorf("%w: this requires the authority or a server's access file; %s, and %s does not exist", coordinator.ErrNoAuth, have, at),
			Code: cmdline.ExitDenied, Hint: `run it on the machine where you ran "mw access new", or pass --authority FILE`,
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
	cfg.Dial, _, err = connect.TLSDialer(c) // ignore the local access file, which may belong to another authority
	return cfg, file, err
}

// withQueue connects with cfg, calls the do function, and adds hints to common errors.
func withQueue(c *cli.Context, cfg coordinator.Config, do func(acl.Queue) error) error {
	whole := connect.ZKClientConfigFrom(cfg)
	whole.Chroot = ""
	var conn *client.Client
	err := connect.WithTimeout(c, func(ctx context.Context) (err error) {
		conn, err = client.Dial(ctx, whole)
		return err
	})
	if errors.Is(err, access.ErrNoTLS) {
		return cmdline.WithHint(err, `first restart the servers with their access files and --insecure; then restart masters, workers and clients with their files`)
	}
	if err != nil {
		return err
	}
	defer conn.Close()
	err = do(acl.Queue{Client: conn, Chroot: cfg.Chroot})
	switch {
	case errors.Is(err, acl.ErrNoQueue):
		return &cmdline.Failure{Err: fmt.Errorf("%w at %s", err, strings.Join(cfg.Servers, ",")+cfg.Chroot), Code: cmdline.ExitNoServer, Hint: `there is nothing to migrate: start "mw master" with its access file, and the new queue enforces access from the start`}
	case errors.Is(err, acl.ErrNotServer):
		return &cmdline.Failure{Err: err, Code: cmdline.ExitDenied, Hint: "the servers trust a different authority, or do not check client certificates"}
	case client.CodeOf(err) == wire.NoAuth:
		return &cmdline.Failure{Err: fmt.Errorf("%w: %w", coordinator.ErrNoAuth, err), Code: cmdline.ExitDenied, Hint: "the queue belongs to a different authority; use one of that authority's server files"}
	}
	return err
}

func enforceACLs(c *cli.Context, q acl.Queue, ids task.Identities) error {
	unauthenticated, err := q.Strangers(c.Context)
	if err != nil {
		return err
	}
	if len(unauthenticated) > 0 && !c.Bool("yes") {
		return &cmdline.Failure{
			Err:  fmt.Errorf("%s would be locked out without an access file", abbreviateList(unauthenticated)),
			Code: cmdline.ExitFailed, Hint: "restart them with access files, wait for stopping processes to exit, and try again; use --yes if they have certificates that are listed in /access",
		}
	}
	var last acl.Pass
	began := time.Now()
	q.Passed = func(p acl.Pass) {
		if last = p; p.Changed > 0 && time.Since(began) > 3*time.Second { // report progress only for large trees
			console.Notef("secured %d of %d znodes; scanning again for new znodes", p.Changed, p.Seen)
		}
	}
	if err := q.Close(c.Context, ids); err != nil {
		return err
	}
	if len(last.Others) > 0 {
		console.Notef("warning: other programs use these servers (%s), so / stays open and any client could become the queue's master; give the queue its own chroot, as in --servers HOST:PORT/mw", abbreviateList(last.Others))
	}
	if last.Changed > 0 {
		console.Notef("warning: some programs are still creating world-writable znodes (%d in the last pass); make them set the ACLs described in docs/internals/znodes.md, and run this command again", last.Changed)
	}
	fmt.Fprintf(c.App.Writer, "access files are enforced on %d znodes\n", last.Seen)
	return nil
}

func removeACLs(c *cli.Context, q acl.Queue) error {
	if err := q.Open(c.Context); err != nil {
		return err
	}
	fmt.Fprintln(c.App.Writer, "access control is off: any client that reaches the servers has full control")
	return nil
}

// abbreviateList joins the first five names and appends the number of remaining names.
func abbreviateList(names []string) string {
	const most = 5
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}
