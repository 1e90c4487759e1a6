package servercmd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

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
		UsageText: "mw server import --config zoo.cfg [--no-log]\n   mw server import [--data DIR] [--log-dir DIR | --no-log] DATADIR",
		Description: `Converts the data of a stopped Apache ZooKeeper 3.x server, so that
"mw server --config zoo.cfg" can replace that server. ZooKeeper's files are not
modified. If you run the import as root, the owner of ZooKeeper's data also owns
the imported data.

Znodes keep their data, ACLs, versions, timestamps, zxids and sequence counters.
Sessions and ephemeral znodes are omitted.

For an ensemble, stop the followers first and the leader last, and import only
on the leader. Then start the members in any order. The other members wait for
the imported member, and copy its data.

The second form converts a copy of a dataDir into a new or empty mw data
directory. If the server had a dataLogDir, pass its copy with --log-dir. The log
holds the latest writes, so importing snapshots without a log requires --no-log.

Examples:
   mw server import --config /etc/zookeeper/zoo.cfg
   mw server import --data trial /backup/zookeeper`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "config", Usage: "take all directories from `FILE`, the server's zoo.cfg"},
			&cli.StringFlag{Name: "log-dir", Usage: "read the log from `DIR`, the server's dataLogDir", DefaultText: "DATADIR"},
			&cli.BoolFlag{Name: "no-log", Usage: "import without the log, losing all writes after the last snapshot"},
			cmdline.DataFlag("server", "store data in `DIR`"),
		}, cmdline.LogFlags()...),
		Action: func(c *cli.Context) error {
			if c.String("config") != "" {
				return importWithConfig(c)
			}
			return importCopy(c)
		},
	}
}

// An importJob holds the directories of an import.
type importJob struct {
	dataDir, logDir string // Apache ZooKeeper's directories, which may be the same
	target          string // mw's data directory
	noLogHint       string // the remedy if logDir has no log
}

// importWithConfig imports into the directory that the server uses with the same zoo.cfg.
func importWithConfig(c *cli.Context) error {
	if c.NArg() > 0 || c.String("data") != "" || c.String("log-dir") != "" {
		return cmdline.Usagef(c, "--config takes all directories from the zoo.cfg; omit DATADIR, --data and --log-dir, or omit --config")
	}
	s := &settings{name: c.String("config")}
	if err := s.readFile(); err != nil {
		return configError(err)
	}
	if s.DataDir == "" {
		return configError(fmt.Errorf("%s does not set dataDir; pass the zoo.cfg that Apache ZooKeeper has used", s.name))
	}
	server := c.Lineage()[1] // has the flags that the MW_SERVER_* variables set
	target, err := s.dataDirectory(server)
	if err != nil {
		return err
	}
	if err := s.checkStopped(server); err != nil {
		return err
	}
	job := importJob{s.DataDir, cmp.Or(s.DataLogDir, s.DataDir), target, "check dataLogDir in " + s.name}
	owner := job.owner()
	if err := job.run(c, owner); err != nil {
		return err
	}
	if s.isEnsemble(server) {
		console.Notef("do not import on the other members; start them with their version-2 in place, and they copy this member's data")
	}
	if s.ownData(server) {
		return nil
	}
	if err := s.recordDataLocation(target); err != nil {
		return err
	}
	if note := filepath.Join(s.DataDir, whereFile); owner != nil && exists(note) {
		return os.Lchown(note, int(owner.Uid), int(owner.Gid))
	}
	return nil
}

// importCopy imports from the directories on the command line.
func importCopy(c *cli.Context) error {
	if c.NArg() == 0 {
		return cmdline.Usagef(c, "import needs --config zoo.cfg, or a DATADIR")
	}
	from, target, err := argumentAndData(c, "DATADIR")
	if err != nil {
		return err
	}
	if c.Bool("no-log") && c.IsSet("log-dir") {
		return cmdline.Usagef(c, "--log-dir and --no-log are mutually exclusive")
	}
	job := importJob{from, cmp.Or(c.String("log-dir"), from), target, "pass the server's dataLogDir with --log-dir DIR"}
	return job.run(c, job.owner())
}

// checkStopped fails if a client port of the zoo.cfg is in use. That detects a ZooKeeper that has no log open, or
// that belongs to another account.
func (s *settings) checkStopped(server *cli.Context) error {
	_ = s.findSelf(server) // adds the port of the member's own line; the server reports an error when it starts
	for _, addr := range []string{joinPort(s.ClientAddress, s.ClientPort), joinPort(s.SecureClientAddress, s.SecureClientPort)} {
		l, err := net.Listen("tcp", addr)
		if errors.Is(err, syscall.EADDRINUSE) {
			return cmdline.WithHint(fmt.Errorf("%s, the client address in %s, is in use", addr, s.name), "stop Apache ZooKeeper or mw on this machine, and import again")
		}
		if err == nil {
			l.Close()
		}
	}
	return nil
}

// run imports the data, and prints the result. If owner is not nil, the imported data gets its account and group.
func (j importJob) run(c *cli.Context, owner *syscall.Stat_t) error {
	if id := processWithLogOpen(j.logDir); id != "" {
		return cmdline.WithHint(fmt.Errorf("process %s has the log of %s open, so the import could miss writes", id, j.dataDir), "stop Apache ZooKeeper first; for a trial, import a copy of its directories")
	}
	if info, err := zkserver.ReadDirInfo(j.target); err == nil && info.HasData {
		return cmdline.WithHint(fmt.Errorf("%s is not empty: it has the data of an mw server", j.target), "to discard that data, stop the server and move the directory away")
	}
	state, record, err := j.read(c.Bool("no-log"))
	switch {
	case errors.Is(err, apache.ErrDamaged):
		return cmdline.WithHint(err, "in an ensemble, import another member's data")
	case errors.Is(err, apache.ErrNoLog):
		return cmdline.WithHint(err, "%s, or use --no-log if the log is lost or ZooKeeper has never had a client", j.noLogHint)
	case err != nil:
		return err
	}
	for _, w := range state.Warnings {
		fmt.Fprintln(c.App.ErrWriter, "mw: warning:", w)
	}
	dropped := state.DropEphemerals()
	t, err := state.Tree()
	if err != nil {
		return fmt.Errorf("%s: %w", j.dataDir, err)
	}
	var report string
	if record.NoLog {
		if t, report, err = editQueues(t, t.LastZxid(), QueueChange{Skip: defaultSkip(0), Pause: true}); err != nil {
			return err
		}
	}
	if err := zkserver.Import(j.target, t); err != nil {
		return err
	}
	if err := errors.Join(record.write(j.target), chownData(j.target, owner)); err != nil {
		return cmdline.WithHint(err, "remove %s, and import again", j.target)
	}
	if !record.NoLog && !record.Time.IsZero() {
		console.Notef("the log ends at %s; if ZooKeeper accepted writes after that, its newest log files are missing", describePosition(record.position()))
	}
	_, err = fmt.Fprintf(c.App.Writer, "%s: %d znodes, zxid %#x; %d ephemeral znodes omitted\n%s", j.target, t.Len(), t.LastZxid(), dropped, report)
	return err
}

// read reads Apache ZooKeeper's snapshot and, unless noLog is set, its log.
func (j importJob) read(noLog bool) (*apache.State, apacheRecord, error) {
	if noLog {
		state, err := apache.ReadSnapshot(j.dataDir)
		return state, apacheRecord{Time: time.Now().UTC(), NoLog: true}, err
	}
	// The record comes first, so that it never covers a write that the import has missed.
	record, err := recordOf(j.dataDir, j.logDir)
	if err != nil {
		return nil, record, err
	}
	state, err := apache.Read(j.dataDir, j.logDir)
	if err != nil {
		return nil, record, err
	}
	if record.Time.IsZero() {
		record.Zxid = state.Zxid // the log is empty, so the snapshot shows how far the import reaches
	}
	// After an election without later writes, the server's zxid is higher than that of any transaction.
	elected, err := apache.EpochStart(j.dataDir)
	state.Zxid = max(state.Zxid, elected)
	return state, record, err
}

// owner returns the directory whose account and group must own the imported data, or nil to keep this process's.
// It applies only to root. The directory is the target or, if the target is next to ZooKeeper's data, that data.
func (j importJob) owner() *syscall.Stat_t {
	if os.Geteuid() != 0 {
		return nil
	}
	dirs := []string{j.target}
	if parent := filepath.Dir(j.target); isSameDir(parent, j.dataDir) || isSameDir(parent, j.logDir) || !exists(j.logDir) {
		dirs = append(dirs, filepath.Join(j.dataDir, "version-2"), parent)
	}
	for _, dir := range dirs {
		if info, err := os.Stat(dir); err == nil && info.Sys().(*syscall.Stat_t).Uid != 0 {
			return info.Sys().(*syscall.Stat_t)
		}
	}
	return nil
}

func isSameDir(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// chownData gives a data directory and its files the account and group of owner, unless owner is nil.
func chownData(dir string, owner *syscall.Stat_t) error {
	if owner == nil {
		return nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	entries, err := fs.ReadDir(root.FS(), ".")
	for _, e := range entries {
		if e.Type().IsRegular() {
			err = errors.Join(err, root.Lchown(e.Name(), int(owner.Uid), int(owner.Gid)))
		}
	}
	return errors.Join(err, root.Lchown(".", int(owner.Uid), int(owner.Gid)))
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
