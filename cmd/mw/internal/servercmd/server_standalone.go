package servercmd

import (
	"fmt"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/zkserver"
	"github.com/urfave/cli/v2"
)

func serverStandaloneCommand() *cli.Command {
	return &cli.Command{
		Name:      "standalone",
		Usage:     "convert an ensemble member to a standalone server",
		UsageText: "mw server standalone [--data DIR]",
		Description: `Converts the data directory of a stopped member for use by a standalone server.
It keeps every write on this member's disk; writes that only other members had
are lost. As in a restore, task IDs are skipped, and all queues and schedules
are paused. The original directory is saved as DIR.member.

Use this command only if the other members are permanently gone. If they keep
running, you get two services with different data. While a majority is running,
use "mw server members remove" instead. If several members are left, stop them
and run "mw server backup" on each to see which has the latest writes.

Example:
   mw server standalone --data /var/lib/zookeeper/mw`,
		Flags: append([]cli.Flag{cmdline.DataFlag("server", "convert the data directory `DIR`")}, cmdline.LogFlags()...),
		Action: cmdline.WithoutArguments(func(c *cli.Context) error {
			dir, err := cmdline.DataDir(c, "server")
			if err != nil {
				return err
			}
			var report string
			b, kept, err := zkserver.MakeStandalone(c.Context, dir, func(b *zkserver.Backup) (err error) {
				b.Tree, report, err = editQueues(b.Tree, b.Zxid, QueueChange{Skip: defaultSkip(time.Since(b.Time)), Pause: true})
				return err
			})
			if err != nil {
				return withDataHint(c, err)
			}
			_, err = fmt.Fprintf(c.App.Writer, "%s: %s\n%s: the original member directory\n%s", dir, describe(b), kept, report)
			return err
		}),
	}
}
