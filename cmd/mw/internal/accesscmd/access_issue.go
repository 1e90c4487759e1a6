package accesscmd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func accessIssueCommand() *cli.Command {
	return &cli.Command{
		Name: "issue", Usage: "issue access files", UsageText: "mw access issue [flags] --role ROLE NAME…",
		Description: `Writes NAME.access for each NAME and prints the file names. Copy each file to
its machine as ~/.config/mw/access, or as /etc/mw/access for system services,
and delete the local copy.

Server names must match those given to "mw access new". Without a NAME,
--role server issues files for all servers. See "mw help access".

Examples:
   mw access issue --role worker w1 w2 w3
   mw access issue --role client -o - ann |
     ssh ann 'umask 77; mkdir -p .config/mw; cat > .config/mw/access'`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "role", Usage: "the machines' `ROLE`: server, master, worker, client or viewer"},
			&cli.StringFlag{Name: "out", Aliases: []string{"o"}, Usage: "write the files to `DIR`; - writes to stdout", DefaultText: "the current directory"},
			&cli.StringSliceFlag{Name: "host", Usage: "add a host `NAME` or IP address to the certificate, for clients that verify host names, such as those of the HTTP API"},
			&cli.IntFlag{Name: "days", Usage: "make the files valid for `N` days", Value: 3650},
			authorityFlag(),
		},
		Action: issueAccess,
	}
}

func issueAccess(c *cli.Context) error {
	if c.String("role") == "" {
		return cmdline.Usagef(c, "missing --role: choose server, master, worker, client or viewer")
	}
	role, err := task.ParseRole(c.String("role"))
	if err != nil {
		return cmdline.Usagef(c, "--role is %q, must be server, master, worker, client or viewer", c.String("role"))
	}
	if err := cmdline.Positive(c, "days"); err != nil {
		return err
	}
	path, err := authorityPath(c)
	if err != nil {
		return err
	}
	var made []accessText
	err = access.Update(path, func(a *access.Authority) error {
		names, err := holderNames(c, a, role)
		if err != nil {
			return err
		}
		for _, name := range names {
			text, err := a.Issue(access.Request{Role: role, Name: name, Hosts: c.StringSlice("host"), Until: time.Now().AddDate(0, 0, c.Int("days"))})
			if err != nil {
				return cmdline.Usagef(c, "%v", err)
			}
			made = append(made, accessText{name, text})
		}
		return prepareOutputDir(c.String("out"), made)
	})
	if err != nil {
		return noAuthority(path, err)
	}
	return writeAccess(c, c.String("out"), made)
}

// holderNames returns the names to issue files for: the arguments, or all servers.
func holderNames(c *cli.Context, a *access.Authority, role task.Role) ([]string, error) {
	names := c.Args().Slice()
	servers, _, err := coordinator.ParseServers(a.Servers)
	if err != nil {
		return nil, err
	}
	hosts := hostsOf(servers)
	switch {
	case len(names) == 0 && role == task.RoleServer:
		names = hosts
	case len(names) == 0:
		return nil, cmdline.Usagef(c, "missing machine names")
	}
	if c.String("out") == "-" && len(names) > 1 {
		return nil, cmdline.Usagef(c, "--out - can print only one file, not %d", len(names))
	}
	if len(c.StringSlice("host")) > 0 && len(names) > 1 {
		return nil, cmdline.Usagef(c, "--host applies to a single machine; issue the files one at a time")
	}
	for i, name := range names {
		if slices.Contains(names[:i], name) {
			return nil, cmdline.Usagef(c, "%s is listed twice", name)
		}
		if role == task.RoleServer && !slices.Contains(hosts, name) {
			console.Notef("%s is not in the authority's server list (%s), so clients will not connect to it", name, a.Servers)
		}
	}
	return names, nil
}

// accessText is the name and content of an issued access file.
type accessText struct {
	name string
	text []byte
}

func (t accessText) path(dir string) string { return filepath.Join(dir, t.name+".access") }

// prepareOutputDir creates dir if necessary. It fails if any of the files already exists.
func prepareOutputDir(dir string, files []accessText) error {
	if dir == "-" {
		return nil
	}
	if err := os.MkdirAll(cmp.Or(dir, "."), 0o700); err != nil {
		return err
	}
	for _, f := range files {
		if _, err := os.Lstat(f.path(dir)); err == nil {
			return &cmdline.Failure{Err: fmt.Errorf("%s exists", f.path(dir)), Code: cmdline.ExitUsage, Hint: "remove it, or choose another directory with --out DIR"}
		}
	}
	return nil
}

// writeAccess writes the files with mode 0600 and prints their paths.
func writeAccess(c *cli.Context, dir string, files []accessText) error {
	for _, f := range files {
		if dir == "-" {
			_, err := c.App.Writer.Write(f.text)
			return err
		}
		if err := writeNew(f.path(dir), f.text); err != nil {
			return err
		}
		if _, err := fmt.Fprintln(c.App.Writer, f.path(dir)); err != nil {
			return err
		}
	}
	return nil
}

func writeNew(path string, text []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(text)
	return errors.Join(err, file.Close())
}
