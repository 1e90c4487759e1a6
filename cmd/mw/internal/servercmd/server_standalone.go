package servercmd

import (
	"fmt"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/daemon"
	"github.com/mwqueue/mw/zkserver"
	"github.com/urfave/cli/v2"
)

func serverStandaloneCommand() *cli.Command {
	return &cli.Command{
		Name:      "standalone",
		Usage:     "let a member's data be served by one server alone",
		UsageText: "mw server standalone [--data DIR]",
		Description: `Makes the data directory of a stopped member that of a server that runs alone,
with every write that is on this member's disk. Writes that only the others had
are gone. The directory as it was is kept beside it, as DIR.member.

It is for the last member of an ensemble whose others have ended for good. If
they go on, there are two services with different data. While more than half of
the members run, use "mw server members remove". If several are left, "mw server
backup" of each, stopped, shows which has the last writes.

Example:
   mw server standalone --data /var/lib/zookeeper/mw`,
		Flags: append([]cli.Flag{daemon.DataFlag("server", "change the data directory `DIR`")}, cmdline.LogFlags()...),
		Action: func(c *cli.Context) error {
			if err := cmdline.NoArguments(c); err != nil {
				return err
			}
			dir, err := daemon.DataDir(c, "server")
			if err != nil {
				return err
			}
			b, kept, err := zkserver.MakeStandalone(c.Context, dir)
			if err != nil {
				return whereData(c, err)
			}
			_, err = fmt.Fprintf(c.App.Writer, "%s: %s\n%s: the member's directory as it was\n", dir, describe(b), kept)
			return err
		},
	}
}
