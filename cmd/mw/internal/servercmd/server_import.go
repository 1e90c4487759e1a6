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
	"github.com/mwqueue/mw/cmd/mw/internal/daemon"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/apache"
	"github.com/urfave/cli/v2"
)

func serverImportCommand() *cli.Command {
	return &cli.Command{
		Name:      "import",
		Usage:     "make a data directory from that of an Apache ZooKeeper",
		UsageText: "mw server import [--data DIR] [--log-dir DIR | --no-log] DATADIR",
		Description: `Makes a data directory, which must be new or empty, from DATADIR, the dataDir of
an Apache ZooKeeper 3.x. Stop that server first. DATADIR is only read. Znodes
keep their data, ACLs, versions, times, zxids and sequence counters; sessions
and ephemeral znodes are left out.

An ensemble: see which server leads, stop the followers, and then the leader.
Import the leader's data for the member with the lowest number, and give the
others empty directories.

If zoo.cfg has a dataLogDir, name it with --log-dir. Snapshots without a log are
refused, because the log has the last writes; --no-log imports them all the
same.

Examples:
   mw server import /var/lib/zookeeper
   mw server import --log-dir /disk2/zookeeper /disk1/zookeeper`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "log-dir", Usage: "read the log from `DIR`, the server's dataLogDir", DefaultText: "DATADIR"},
			&cli.BoolFlag{Name: "no-log", Usage: "there is no log; lose what was written after the last snapshot"},
			daemon.DataFlag("server", "keep data in `DIR`"),
		}, cmdline.LogFlags()...),
		Action: func(c *cli.Context) error {
			from, dir, err := argumentAndData(c, "DATADIR")
			if err != nil {
				return err
			}
			if id := whoHasLogOpen(cmp.Or(c.String("log-dir"), from)); id != "" {
				console.Notef("warning: process %s has the log of %s open. If that is the server, what it writes from now on is not taken along: stop it, and import again", id, from)
			}
			state, err := readApache(c, from)
			if errors.Is(err, apache.ErrDamaged) {
				return cmdline.WithHint(err, "of an ensemble, import the data of another member")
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
			if err := zkserver.Import(dir, t); err != nil {
				return err
			}
			_, err = fmt.Fprintf(c.App.Writer, "%s: %d znodes, zxid %#x; %d ephemeral ones left out\n", dir, t.Len(), t.LastZxid(), dropped)
			return err
		},
	}
}

// readApache reads the files that the flags name.
func readApache(c *cli.Context, from string) (*apache.State, error) {
	if c.Bool("no-log") {
		if c.IsSet("log-dir") {
			return nil, cmdline.Usagef(c, "--log-dir and --no-log exclude each other")
		}
		return apache.ReadSnapshot(from)
	}
	state, err := apache.Read(from, c.String("log-dir"))
	if errors.Is(err, apache.ErrNoLog) {
		err = cmdline.WithHint(err, "name the server's dataLogDir with --log-dir DIR; --no-log if the log is lost")
	}
	return state, err
}

// whoHasLogOpen returns the ID of a process that has a log of Apache ZooKeeper in dir open, as its server has
// while it runs, in a container, too. It is "" if there is none, or none that we may see; outside of Linux always.
func whoHasLogOpen(dir string) string {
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
