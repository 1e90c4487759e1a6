// Package accesscmd implements the commands for credentials: access, token, login, logout and ui.
package accesscmd

import (
	"errors"
	"path/filepath"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/urfave/cli/v2"
)

func AccessCommand() *cli.Command {
	return &cli.Command{
		Name:      "access",
		Usage:     "issue and rotate credentials",
		UsageText: "mw access [show]\n   mw access new SERVERS\n   mw access issue --role ROLE NAME…\n   mw access ls|renew|rotate|enforce",
		Description: `Each machine gets one access file. It lists the servers, sets the machine's
role, and holds the keys for mTLS. Commands use the first of: --access FILE,
$MW_ACCESS, $CREDENTIALS_DIRECTORY/access (set by systemd), ~/.config/mw/access,
/etc/mw/access.

"mw access new" creates a certificate authority, which issues the access files.
Keep the authority's file private: it grants full control of the cluster.

The roles are server, master, worker, client and viewer. Each role includes the
permissions of the roles after it.

Examples:
   mw access new zk1,zk2,zk3
   mw access issue --role server             zk1.access zk2.access zk3.access
   mw access issue --role worker w1 w2       w1.access w2.access
   scp w1.access w1:.config/mw/access
   mw access                                 show this machine's access file`,
		Flags: []cli.Flag{cmdline.AccessFlag(), cmdline.OutputFlag()},
		Subcommands: []*cli.Command{
			accessShowCommand(), accessNewCommand(), accessIssueCommand(), accessLsCommand(), accessRenewCommand(), accessRotateCommand(), accessEnforceCommand(),
		},
		Action: cmdline.WithoutArguments(showAccess),
	}
}

func authorityFlag() cli.Flag {
	return &cli.StringFlag{Name: "authority", Usage: "the certificate authority's `FILE`", DefaultText: "~/.config/mw/authority"}
}

func authorityPath(c *cli.Context) (string, error) {
	if path := c.String("authority"); path != "" {
		return path, nil
	}
	dir := access.ConfigDir()
	if dir == "" {
		return "", &cmdline.Failure{Err: errors.New("cannot locate the authority, because there is no home directory"), Code: cmdline.ExitUsage, Hint: "pass its path with --authority FILE"}
	}
	return filepath.Join(dir, "authority"), nil
}
