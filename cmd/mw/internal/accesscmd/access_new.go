package accesscmd

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mwqueue/mw/access"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/urfave/cli/v2"
)

func accessNewCommand() *cli.Command {
	return &cli.Command{
		Name: "new", Usage: "make an authority", UsageText: "mw access new [flags] SERVERS",
		Description: `SERVERS are all servers, as zk1,zk2,zk3 or zk1:2181,zk2:2181/mw, by the names
with which the other machines reach them. See "mw help access".

Examples:
   mw access new zk1,zk2,zk3
   mw access new zk1:2281/mw           another port, and a path for this queue`,
		Flags: []cli.Flag{
			authorityFlag(),
			&cli.BoolFlag{Name: "digest", Usage: "for an Apache ZooKeeper that does not use certificates of ours: files have passwords"},
		},
		Action: cmdline.FlagsAfterName(newAuthority),
	}
}

func newAuthority(c *cli.Context) error {
	if c.NArg() != 1 {
		return cmdline.Usagef(c, "where are the servers? Give their names in one word, such as zk1,zk2,zk3")
	}
	servers, chroot, err := coordinator.ParseServers(c.Args().First())
	if err != nil {
		return cmdline.Usagef(c, "%v", err)
	}
	path, err := authorityPath(c)
	if err != nil {
		return err
	}
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		if err != nil {
			return err
		}
		return &cmdline.Failure{Err: fmt.Errorf("there is an authority: %s", path), Code: cmdline.ExitUsage, Hint: `"mw access issue" makes files with it; --authority FILE makes another`}
	}
	identity := access.X509
	if c.Bool("digest") {
		identity = access.Digest
	}
	authority, err := access.New(strings.Join(servers, ",")+chroot, identity)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := authority.Save(path); err != nil {
		return err
	}
	if _, err := fmt.Fprintln(c.App.Writer, path); err != nil {
		return err
	}
	console.Notef("this file can make files for every role: leave it here, and keep a copy in a safe place")
	if identity == access.X509 {
		console.Notef("next: mw access issue --role server     makes files for %s", strings.Join(hostsOf(servers), ", "))
	}
	console.Notef("then: mw access issue --role worker NAME…, and so on for master, client and viewer")
	console.Notef("if the queue runs already, \"mw help access enforce\" says how it goes on meanwhile")
	return nil
}

// hostsOf are the hosts of addresses, each once: several servers on one machine share its file.
func hostsOf(servers []string) (hosts []string) {
	for _, server := range servers {
		host, _, _ := net.SplitHostPort(server) // ParseServers has made them
		if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}
