package servercmd

import (
	"bytes"
	"fmt"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/apache"
	"github.com/urfave/cli/v2"
)

func serverExportCommand() *cli.Command {
	return &cli.Command{
		Name:      "export",
		Usage:     "export the data for Apache ZooKeeper",
		UsageText: "mw server export [--data DIR | --backup FILE] DATADIR",
		Description: `Writes a snapshot to DATADIR, which Apache ZooKeeper 3.5 or later can use as its
dataDir. The source is the running or stopped server in --data, or a backup.

Znodes keep their data, ACLs, versions, timestamps, zxids and sequence counters.
Sessions and ephemeral znodes are omitted. TTL znodes require
extendedTypesEnabled=true in Apache ZooKeeper. Copy the same snapshot to every
member of an ensemble. As in a restore, --backup skips task IDs and pauses all
queues and schedules.

If zoo.cfg sets dataLogDir, move the file DATADIR/version-2/log.* into a
version-2 directory there.

Examples:
   mw server export /var/lib/zookeeper
   mw server export --backup /backup/mw-2026-11-22 /var/lib/zookeeper`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "backup", Usage: "read the backup `FILE` instead of --data; - for stdin"},
			SkipIDsFlag("0 without --backup"),
			cmdline.DataFlag("server", "read the data in `DIR`"),
		}, cmdline.LogFlags()...),
		Action: func(c *cli.Context) error {
			to, err := oneArgument(c, "DATADIR")
			if err != nil {
				return err
			}
			if err := CheckSkipIDs(c); err != nil {
				return err
			}
			b, err := treeToExport(c)
			if err != nil {
				return err
			}
			t, report, isBackup := b.Tree, "", c.String("backup") != ""
			if skip := IDsToSkip(c, b, isBackup); isBackup || skip > 0 {
				if t, report, err = editQueues(t, b.Zxid, QueueChange{Skip: skip, Pause: isBackup}); err != nil {
					return err
				}
			}
			state := apache.FromTree(t, b.Zxid)
			dropped := state.DropEphemerals()
			name, err := apache.Write(to, state)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(c.App.Writer, "%s: %d znodes, zxid %#x; %d ephemeral znodes omitted\n%s", name, len(state.Znodes), state.Zxid, dropped, report)
			return err
		},
	}
}

func treeToExport(c *cli.Context) (*zkserver.Backup, error) {
	if file := c.String("backup"); file != "" {
		return ReadBackup(c.Context, file)
	}
	dir, err := cmdline.DataDir(c, "server")
	if err != nil {
		return nil, err
	}
	var raw bytes.Buffer
	if err := backUp(c, dir, &raw); err != nil {
		return nil, withDataHint(c, err)
	}
	return zkserver.ReadBackup(&raw)
}
