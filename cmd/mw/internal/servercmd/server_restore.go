package servercmd

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/zkserver"
	"github.com/urfave/cli/v2"
)

func serverRestoreCommand() *cli.Command {
	return &cli.Command{
		Name:      "restore",
		Usage:     "restore a backup into a new data directory",
		UsageText: "mw server restore [--data DIR] FILE",
		Description: `Creates a data directory from a backup. The directory must be new or empty.
FILE may be - for stdin. For "mw cluster", use "mw cluster restore" instead.

A server that starts on the directory continues from the time of the backup. All
sessions are expired; masters and workers reconnect automatically. --sessions
keeps the sessions; use it only for a backup of a stopped server.

Later tasks are lost, and their IDs are skipped. Unfinished tasks may already
have run, so all queues and schedules are paused until you run
"mw queue resume --restored". The cluster deletes nothing from its blob store
until you run "mw store adopt".

For an ensemble, restore the member with the lowest ID, give the other members
empty directories, and start all of them. Never restore one member while others
are running, and never put back an old copy of its directory. Start that member
with an empty directory instead; it then catches up from the others.

Examples:
   mw server restore --data /var/lib/mw/new /backup/mw-2026-11-22
   mw server --data /var/lib/mw/new`,
		Flags: append([]cli.Flag{
			cmdline.DataFlag("server", "store data in `DIR`"),
			&cli.BoolFlag{Name: "sessions", Usage: "keep the backup's client sessions; safe only if no client has seen a write that is newer than the backup"},
			PausedFlag(""),
			SkipIDsFlag("0 with --sessions"),
		}, cmdline.LogFlags()...),
		Action: func(c *cli.Context) error {
			file, dir, err := argumentAndData(c, "FILE")
			if err != nil {
				return err
			}
			if err := CheckSkipIDs(c); err != nil {
				return err
			}
			b, err := ReadBackup(c.Context, file)
			if err != nil {
				return err
			}
			if !c.Bool("sessions") {
				b.EndSessions()
			}
			var report string
			change := QueueChange{Skip: IDsToSkip(c, b, !c.Bool("sessions")), Pause: c.Bool("paused"), KeepsSessions: c.Bool("sessions")}
			if b.Tree, report, err = editQueues(b.Tree, b.Zxid, change); err != nil {
				return err
			}
			if err := b.Restore(dir); err != nil {
				return err
			}
			_, err = fmt.Fprintf(c.App.Writer, "%s: %s\n%s", dir, describe(b), report)
			return err
		},
	}
}

// ReadBackup reads a backup from a file, or from the standard input for "-".
func ReadBackup(ctx context.Context, name string) (*zkserver.Backup, error) {
	var r io.Reader = os.Stdin
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		r = f
	}
	b, err := interrupt.Await(ctx, func() (*zkserver.Backup, error) { return zkserver.ReadBackup(bufio.NewReaderSize(r, 1<<20)) })
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return b, nil
}
