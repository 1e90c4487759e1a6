package accesscmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/access"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/urfave/cli/v2"
)

func accessRenewCommand() *cli.Command {
	return &cli.Command{
		Name: "renew", Usage: "make all files anew, as for another list of servers", UsageText: "mw access renew [--servers SERVERS] [--days N] [flags]",
		Description: `Makes a new file for each machine that has one, in a new directory. Old ones
work, too. Copied to their machines, new keys count from the next connection on.
Another list of servers does when a process is restarted, as do all new files in
units of systemd.

Examples:
   mw access renew --servers zk1,zk2,zk3,zk4,zk5
   mw access renew --days 3650`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "servers", Usage: "the files name these `SERVERS`", DefaultText: "as before"},
		}, renewFlags("renewed")...),
		Action: func(c *cli.Context) error {
			if err := cmdline.NoArguments(c); err != nil {
				return err
			}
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
		},
	}
}

// renewFlags are for commands that make all files anew.
func renewFlags(dir string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "out", Aliases: []string{"o"}, Usage: "write into the new directory `DIR`", DefaultText: dir},
		&cli.StringSliceFlag{Name: "without", Usage: "make no file for the machine `NAME` any more"},
		&cli.IntFlag{Name: "days", Usage: "valid for `N` days from now", DefaultText: "until the same day as before"},
		authorityFlag(),
	}
}

// renewAccess changes the authority, and writes the file of each machine anew.
func renewAccess(c *cli.Context, dir string, change func(*access.Authority) error) error {
	path, err := authorityPath(c)
	if err != nil {
		return err
	}
	if c.IsSet("out") {
		dir = c.String("out")
	}
	if c.IsSet("days") && c.Int("days") < 1 {
		return cmdline.Usagef(c, "--days is %d, must be at least 1", c.Int("days"))
	}
	made := false
	err = access.Update(path, func(a *access.Authority) error {
		for _, name := range c.StringSlice("without") {
			if !a.Forget(name) {
				return cmdline.Usagef(c, `--without: no file was made for %q; "mw access ls" lists them`, name)
			}
		}
		if err := change(a); err != nil {
			return err
		}
		files, err := allAnew(c, a)
		if err != nil {
			return err
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			return cmdline.WithHint(err, "--out names another directory")
		}
		made = true
		return writeAccess(c, dir, files) // before the authority: who has no files can do this again
	})
	if err != nil && made {
		os.RemoveAll(dir) // they are of no authority
	}
	return noAuthority(path, err)
}

// noAuthority says what to do where there is none at path.
func noAuthority(path string, err error) error {
	if _, missing := os.Stat(path); err != nil && errors.Is(missing, fs.ErrNotExist) {
		return cmdline.WithHint(err, `"mw access new" makes an authority; if you have one on another machine, do this there`)
	}
	return err
}

// allAnew makes files for all who have some, but for those whose time was up.
func allAnew(c *cli.Context, a *access.Authority) (files []accessText, err error) {
	now := time.Now()
	issued := a.Issued()
	for _, r := range issued {
		if c.IsSet("days") {
			r.Until = now.AddDate(0, 0, c.Int("days"))
		}
		if r.Until.Before(now) {
			console.Notef("no file for %s, a %s: the one it has expired on %s. --days makes new ones", r.Name, r.Role, r.Until.Format(time.DateOnly))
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
