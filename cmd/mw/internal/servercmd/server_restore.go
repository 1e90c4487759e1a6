package servercmd

import (
	"bufio"
	"fmt"
	"io"
	"os"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/daemon"
	"github.com/mwqueue/mw/zkserver"
	"github.com/urfave/cli/v2"
)

func serverRestoreCommand() *cli.Command {
	return &cli.Command{
		Name:      "restore",
		Usage:     "make a data directory from a backup",
		UsageText: "mw server restore [--data DIR] FILE",
		Description: `Makes a data directory, which must be new or empty, from a backup; - is stdin. A
server started on it goes on where the backup was taken. Clients find that their
sessions have expired, and start over; masters and workers do so by themselves.
With --sessions their sessions go on: for a backup of a server that was stopped.

An ensemble: restore the member with the lowest number, give the others empty
directories, and start all. Never restore one member beside others that run, nor
put back an older copy of its directory. Start it with an empty one: the others
give it their data.

Examples:
   mw server restore --data /var/lib/mw/new /backup/mw-2026-11-22
   mw server --data /var/lib/mw/new`,
		Flags: append([]cli.Flag{
			daemon.DataFlag("server", "keep data in `DIR`"),
			&cli.BoolFlag{Name: "sessions", Usage: "keep the sessions, too: no client has seen later writes"},
		}, cmdline.LogFlags()...),
		Action: func(c *cli.Context) error {
			file, dir, err := argumentAndData(c, "FILE")
			if err != nil {
				return err
			}
			b, err := readBackup(file)
			if err != nil {
				return err
			}
			if !c.Bool("sessions") {
				b.EndSessions()
			}
			if err := b.Restore(dir); err != nil {
				return err
			}
			_, err = fmt.Fprintf(c.App.Writer, "%s: %s\n", dir, describe(b))
			return err
		},
	}
}

// readBackup reads a backup from a file, or from the standard input for "-".
func readBackup(name string) (*zkserver.Backup, error) {
	var r io.Reader = os.Stdin
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		r = f
	}
	b, err := zkserver.ReadBackup(bufio.NewReaderSize(r, 1<<20))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return b, nil
}
