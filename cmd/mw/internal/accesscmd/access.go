// Package accesscmd implements "mw access", which issues, rotates and enforces credentials.
package accesscmd

import (
	"errors"
	"path/filepath"

	"github.com/mwqueue/mw/access"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/urfave/cli/v2"
)

func AccessCommand() *cli.Command {
	return &cli.Command{
		Name:      "access",
		Usage:     "make the one file that lets a machine take part",
		UsageText: "mw access [show]\n   mw access new SERVERS\n   mw access issue --role ROLE NAME…\n   mw access ls|renew|rotate|enforce",
		Description: `Each machine gets one file. It says where the servers are and what the machine
may do, and has the keys for encrypted connections. Commands take the first that
there is: --access FILE, $MW_ACCESS, ~/.config/mw/access, /etc/mw/access.

"mw access new" makes an authority. It makes these files, and stays where it is:
who has it may do everything. ROLE is server, master, worker, client or viewer;
each may do what those behind it may.

Examples:
   mw access new zk1,zk2,zk3
   mw access issue --role server             zk1.access zk2.access zk3.access
   mw access issue --role worker w1 w2       w1.access w2.access
   scp w1.access w1:.config/mw/access
   mw access                                 what the file of this machine says`,
		Flags: []cli.Flag{cmdline.AccessFlag(), cmdline.OutputFlag()},
		Subcommands: []*cli.Command{
			accessShowCommand(), accessNewCommand(), accessIssueCommand(), accessLsCommand(), accessRenewCommand(), accessRotateCommand(), accessEnforceCommand(),
		},
		Action: func(c *cli.Context) error {
			if err := cmdline.NoArguments(c); err != nil {
				return err
			}
			return showAccess(c)
		},
	}
}

func authorityFlag() cli.Flag {
	return &cli.StringFlag{Name: "authority", Usage: "the authority's `FILE`", DefaultText: "~/.config/mw/authority"}
}

func authorityPath(c *cli.Context) (string, error) {
	if path := c.String("authority"); path != "" {
		return path, nil
	}
	dir := access.ConfigDir()
	if dir == "" {
		return "", &cmdline.Failure{Err: errors.New("there is no home directory with an authority"), Code: cmdline.ExitUsage, Hint: "say where it is with --authority FILE"}
	}
	return filepath.Join(dir, "authority"), nil
}
