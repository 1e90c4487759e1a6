package accesscmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/urfave/cli/v2"
)

func accessRenewCommand() *cli.Command {
	return &cli.Command{
		Name: "renew", Usage: "reissue all access files, for example with new servers", UsageText: "mw access renew [--servers SERVERS] [--days N] [flags]",
		Description: `Reissues the access file of every machine into a new directory. The old files
remain valid.

After you copy a file to its machine, the new keys take effect at the next
connection. A changed server list takes effect when the process restarts. The
systemd units need a restart for any new file.

Examples:
   mw access renew --servers zk1,zk2,zk3,zk4,zk5
   mw access renew --days 3650`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "servers", Usage: "list these `SERVERS` in the new files", DefaultText: "unchanged"},
		}, renewFlags("renewed")...),
		Action: cmdline.WithoutArguments(func(c *cli.Context) error {
			return renewAccess(c, "renewed", func(a *access.Authority) error {
				if !c.IsSet("servers") {
					return nil
				}
				servers, chroot, err := coordinator.ParseServers(c.String("servers"))
				if err != nil {
					return cmdline.Usagef(c, "--servers: %v", err)
				}
				a.Servers = strings.Join(servers, ",") + chroot
				return nil
			})
		}),
	}
}

// renewFlags returns the flags of the commands that reissue all access files.
func renewFlags(dir string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "out", Aliases: []string{"o"}, Usage: "write the files to the new directory `DIR`", DefaultText: dir},
		&cli.StringSliceFlag{Name: "without", Usage: "stop issuing files for the machine `NAME`"},
		&cli.IntFlag{Name: "days", Usage: "make the files valid for `N` days from now", DefaultText: "keep each expiry date"},
		authorityFlag(),
	}
}

// renewAccess calls the change function on the authority, and reissues every access file into dir.
func renewAccess(c *cli.Context, dir string, change func(*access.Authority) error) error {
	path, err := authorityPath(c)
	if err != nil {
		return err
	}
	if c.IsSet("out") {
		dir = c.String("out")
	}
	if err := cmdline.Positive(c, "days"); err != nil {
		return err
	}
	made := false
	err = access.Update(path, func(a *access.Authority) error {
		for _, name := range c.StringSlice("without") {
			if !a.Forget(name) {
				return cmdline.Usagef(c, `--without: no file was issued for %q; see "mw access ls"`, name)
			}
		}
		if err := change(a); err != nil {
			return err
		}
		files, err := reissueAll(c, a)
		if err != nil {
			return err
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			return cmdline.WithHint(err, "choose another directory with --out")
		}
		made = true
		// Write the files before the authority is saved, so that the command can be retried if
		// writing fails.
		return writeAccess(c, dir, files)
	})
	if err != nil && made {
		os.RemoveAll(dir) // The change was not saved to the authority, so the new files are useless.
	}
	return noAuthority(path, err)
}

// noAuthority adds a hint to err if there is no authority at path.
func noAuthority(path string, err error) error {
	if _, missing := os.Stat(path); err != nil && errors.Is(missing, fs.ErrNotExist) {
		return cmdline.WithHint(err, `create an authority with "mw access new", or run this command on the machine that has it`)
	}
	return err
}

// reissueAll issues a new access file to every holder, except those whose file has expired.
func reissueAll(c *cli.Context, a *access.Authority) (files []accessText, err error) {
	now := time.Now()
	issued := a.Issued()
	for _, r := range issued {
		if c.IsSet("days") {
			r.Until = now.AddDate(0, 0, c.Int("days"))
		}
		if r.Until.Before(now) {
			console.Notef("skipping %s (%s): its file expired on %s; use --days to renew it", r.Name, r.Role, r.Until.Format(time.DateOnly))
			continue
		}
		text, err := a.Issue(r)
		if err != nil {
			return nil, err
		}
		name := r.Name
		if slices.ContainsFunc(issued, func(o access.Request) bool { return o.Name == r.Name && o.Role != r.Role }) {
			name = fmt.Sprintf("%s-%s", r.Name, r.Role)
		}
		files = append(files, accessText{name, text})
	}
	return files, nil
}
