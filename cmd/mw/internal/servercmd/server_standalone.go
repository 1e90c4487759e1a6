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
are lost. If the data has a task queue, task IDs are skipped, all sessions
expire, and all queues and schedules are paused, as in a restore.
The original directory is saved as DIR.member.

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
				report, err = prepareStandalone(b)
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

// prepareStandalone treats a member's data as a restored backup, if it has a task queue. A worker that kept its
// session would start the assignments whose completion was lost.
func prepareStandalone(b *zkserver.Backup) (report string, err error) {
	edited, report, err := editQueues(b.Tree, b.Zxid, QueueChange{Skip: defaultSkip(time.Since(b.Time)), Pause: true})
	if err == nil && edited != b.Tree {
		b.Tree = edited
		b.EndSessions()
	}
	return report, err
}
