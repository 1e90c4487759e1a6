package servercmd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/apache"
	"github.com/urfave/cli/v2"
)

func serverImportCommand() *cli.Command {
	return &cli.Command{
		Name:      "import",
		Usage:     "import Apache ZooKeeper's data",
		UsageText: "mw server import [--data DIR] [--log-dir DIR | --no-log] DATADIR",
		Description: `Converts DATADIR, the dataDir of Apache ZooKeeper 3.x, into a new or empty mw
data directory. Stop the ZooKeeper server first. DATADIR is not modified.

Znodes keep their data, ACLs, versions, timestamps, zxids and sequence counters.
Sessions and ephemeral znodes are omitted.

For an ensemble, stop the followers first and the leader last. Import the
leader's data on the member with the lowest ID, and start the other members with
empty directories.

If zoo.cfg sets dataLogDir, pass it with --log-dir. The log holds the latest
writes, so importing snapshots without a log requires --no-log.

Examples:
   mw server import /var/lib/zookeeper
   mw server import --log-dir /disk2/zookeeper /disk1/zookeeper`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "log-dir", Usage: "read the log from `DIR`, the server's dataLogDir", DefaultText: "DATADIR"},
			&cli.BoolFlag{Name: "no-log", Usage: "import without the log, losing all writes after the last snapshot"},
			cmdline.DataFlag("server", "store data in `DIR`"),
		}, cmdline.LogFlags()...),
		Action: func(c *cli.Context) error {
			from, dir, err := argumentAndData(c, "DATADIR")
			if err != nil {
				return err
			}
			if id := processWithLogOpen(cmp.Or(c.String("log-dir"), from)); id != "" {
				console.Notef("warning: process %s has the log of %s open. If it is the ZooKeeper server, its later writes are not imported; stop it and import again", id, from)
			}
			// The record comes first, so that it never covers a write that the import has missed.
			record, recordErr := recordOf(from, cmp.Or(c.String("log-dir"), from))
			state, err := readApache(c, from)
			if errors.Is(err, apache.ErrDamaged) {
				return cmdline.WithHint(err, "in an ensemble, import another member's data")
			}
			if err != nil {
				return err
			}
			for _, w := range state.Warnings {
				fmt.Fprintln(c.App.ErrWriter, "mw: warning:", w)
			}
			dropped := state.DropEphemerals()
			t, err := state.Tree()
			if err != nil {
				return fmt.Errorf("%s: %w", from, err)
			}
			var report string
			if c.Bool("no-log") {
				if t, report, err = editQueues(t, t.LastZxid(), QueueChange{Skip: defaultSkip(0), Pause: true}); err != nil {
					return err
				}
			}
			if err := zkserver.Import(dir, t); err != nil {
				return err
			}
			// With --no-log, the user has given up the log, so its transactions must not prevent a start.
			if !c.Bool("no-log") {
				if recordErr == nil {
					recordErr = finishRecord(record, state.Zxid, dir)
				}
				if recordErr != nil {
					console.Notef("warning: the server will not refuse to start if ZooKeeper runs again: %v", recordErr)
				}
			}
			_, err = fmt.Fprintf(c.App.Writer, "%s: %d znodes, zxid %#x; %d ephemeral znodes omitted\n%s", dir, t.Len(), t.LastZxid(), dropped, report)
			return err
		},
	}
}

// recordOf returns the record for an import of the given directories.
func recordOf(dataDir, logDir string) (apacheRecord, error) {
	dataDir, dataErr := filepath.Abs(dataDir)
	logDir, logErr := filepath.Abs(logDir)
	if err := cmp.Or(dataErr, logErr); err != nil {
		return apacheRecord{}, err
	}
	dirs := slices.Compact([]string{dataDir, logDir})
	end, err := apache.ReadPosition(dirs...)
	return apacheRecord{Dirs: dirs, Zxid: end.Zxid, Time: end.Time}, err
}

// finishRecord prints where the imported log ends, and stores the record in the data directory dir.
func finishRecord(record apacheRecord, importedZxid int64, dir string) error {
	if record.Time.IsZero() {
		record.Zxid = importedZxid // the log is empty, so the snapshot shows how far the import reaches
	} else {
		console.Notef("the log ends at %s; if ZooKeeper accepted writes after that, its newest log files are missing", describePosition(record.position()))
	}
	return record.write(dir)
}

// readApache reads Apache ZooKeeper's snapshot and, unless --no-log is set, its log.
func readApache(c *cli.Context, from string) (*apache.State, error) {
	if c.Bool("no-log") {
		if c.IsSet("log-dir") {
			return nil, cmdline.Usagef(c, "--log-dir and --no-log are mutually exclusive")
		}
		return apache.ReadSnapshot(from)
	}
	state, err := apache.Read(from, c.String("log-dir"))
	if errors.Is(err, apache.ErrNoLog) {
		err = cmdline.WithHint(err, "pass the server's dataLogDir with --log-dir DIR, or use --no-log if the log is lost")
	}
	return state, err
}

// processWithLogOpen detects a running Apache ZooKeeper, even in a container. It returns the ID of
// a process that has a transaction log in dir open. It returns "" if no such process is visible,
// and always on systems other than Linux.
func processWithLogOpen(dir string) string {
	const prefix = "log."
	dir = filepath.Join(dir, "version-2")
	entries, _ := os.ReadDir(dir)
	var logs []os.FileInfo
	for _, e := range entries {
		if info, err := e.Info(); err == nil && strings.HasPrefix(e.Name(), prefix) {
			logs = append(logs, info)
		}
	}
	open, _ := filepath.Glob("/proc/[0-9]*/fd/*")
	for _, path := range open {
		if name, err := os.Readlink(path); err != nil || !strings.HasPrefix(filepath.Base(name), prefix) {
			continue
		}
		info, err := os.Stat(path)
		if err == nil && slices.ContainsFunc(logs, func(log os.FileInfo) bool { return os.SameFile(log, info) }) {
			return strings.Split(path, "/")[2]
		}
	}
	return ""
}
