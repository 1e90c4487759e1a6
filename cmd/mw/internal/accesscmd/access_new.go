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

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/urfave/cli/v2"
)

func accessNewCommand() *cli.Command {
	return &cli.Command{
		Name: "new", Usage: "create a certificate authority", UsageText: "mw access new [flags] SERVERS",
		Description: `SERVERS lists all servers by the names that other machines use to reach them,
such as zk1,zk2,zk3 or zk1:2181,zk2:2181/mw. See "mw help access".

Examples:
   mw access new zk1,zk2,zk3
   mw access new zk1:2281/mw           a custom port and a chroot`,
		Flags: []cli.Flag{
			authorityFlag(),
			&cli.BoolFlag{Name: "digest", Usage: "issue passwords instead of certificates, for an Apache ZooKeeper that does not trust mw's authority"},
		},
		Action: newAuthority,
	}
}

func newAuthority(c *cli.Context) error {
	if c.NArg() != 1 {
		return cmdline.Usagef(c, "expected one comma-separated list of servers, such as zk1,zk2,zk3")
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
		return &cmdline.Failure{Err: fmt.Errorf("an authority already exists: %s", path), Code: cmdline.ExitUsage, Hint: `use it with "mw access issue", or create another with --authority FILE`}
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
	console.Notef("this file can issue credentials for every role; keep it private and back it up")
	if identity == access.X509 {
		console.Notef("next: mw access issue --role server     issues files for %s", strings.Join(hostsOf(servers), ", "))
	}
	console.Notef("then: mw access issue --role worker NAME…, and likewise for master, client and viewer")
	console.Notef("to migrate a queue that is already running, see \"mw help access enforce\"")
	return nil
}

// hostsOf returns the distinct hosts of the addresses. Servers on the same host share an access
// file.
func hostsOf(servers []string) (hosts []string) {
	for _, server := range servers {
		host, _, _ := net.SplitHostPort(server) // ParseServers has validated the address
		if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}
