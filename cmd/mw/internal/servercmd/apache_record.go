package servercmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/zkserver/apache"
	"github.com/urfave/cli/v2"
)

// apacheRecordFile is the name of the [apacheRecord] in mw's data directory.
const apacheRecordFile = "APACHE"

// An apacheRecord states how much of Apache ZooKeeper's history a data directory has taken over. It lets
// the server detect that ZooKeeper has run again, after a rollback or a postponed migration.
type apacheRecord struct {
	Dirs []string  `json:"dirs,omitempty"` // the imported directories; empty if the server started without data
	Zxid int64     `json:"zxid"`
	Time time.Time `json:"time,omitzero"` // of the last imported transaction, or of the start without data
}

// write stores the record durably in the data directory dir.
func (r apacheRecord) write(dir string) error {
	err := filetree.WriteAtomically(dir, apacheRecordFile, filepath.Join(dir, apacheRecordFile), func(f *os.File) error {
		return errors.Join(json.NewEncoder(f).Encode(r), f.Sync())
	})
	if err != nil {
		return err
	}
	return filetree.SyncDir(dir)
}

func readApacheRecord(dir string) (r apacheRecord, err error) {
	name := filepath.Join(dir, apacheRecordFile)
	text, err := os.ReadFile(name)
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return r, fmt.Errorf("%s: %w", name, err)
	}
	return r, nil
}

func (r apacheRecord) position() apache.Position { return apache.Position{Zxid: r.Zxid, Time: r.Time} }

// provesOutdated reports whether ZooKeeper's data at now has a transaction that the data directory cannot
// have. A member that started without data may have received all earlier transactions from its ensemble.
func (r apacheRecord) provesOutdated(now apache.Position) bool {
	if len(r.Dirs) == 0 {
		return now.Time.After(r.Time)
	}
	return now.After(r.position())
}

// apacheDirs returns the directories in which Apache ZooKeeper stores its data with the same zoo.cfg.
func (s *settings) apacheDirs() []string {
	logs := cmp.Or(s.DataLogDir, s.DataDir)
	return slices.Compact([]string{filepath.Join(s.DataDir, "version-2"), filepath.Join(logs, "version-2")})
}

// checkApacheData fails if the dataDir of the zoo.cfg has transactions of Apache ZooKeeper that dir lacks.
func (s *settings) checkApacheData(dir string) error {
	identity, err := os.Stat(filepath.Join(dir, "IDENTITY"))
	if errors.Is(err, fs.ErrPermission) {
		return ownershipHint(err, dir)
	}
	if err != nil {
		s.startsEmpty = true
		return s.checkImported(dir)
	}
	record, recordErr := readApacheRecord(dir)
	now, err := apache.ReadPosition(s.apacheDirs()...)
	if !errors.Is(recordErr, fs.ErrNotExist) {
		err = cmp.Or(err, recordErr)
	}
	remedy := fmt.Sprintf("to use ZooKeeper's data, move %s away and %s; to keep mw's data, move version-2 away", dir, s.importHint(dir))
	switch {
	case err != nil:
		s.warnf("dataDir", "could not be checked for newer data of Apache ZooKeeper: %v", err)
	case recordErr == nil && record.provesOutdated(now):
		return &cmdline.Failure{Err: errors.New(describeNewerData(s.apacheDirs(), now, dir)), Code: cmdline.ExitUsage, Hint: remedy}
	case recordErr == nil && len(record.Dirs) == 0 && now.Zxid != 0 && len(s.Servers) < 2:
		s.warnf("dataDir", "has data that was not imported: %s; %s", describeNewerData(s.apacheDirs(), now, dir), remedy)
	case recordErr != nil && now.Time.After(identity.ModTime()):
		// A restore, an import without the log or release 1.2.0 has created the directory. A file's time is too weak a reason to refuse it.
		s.warnf("dataDir", "may be outdated: %s; %s", describeNewerData(s.apacheDirs(), now, dir), remedy)
	}
	return nil
}

// checkImported fails if Apache ZooKeeper has data. It applies while mw's data directory, dir, is empty.
func (s *settings) checkImported(dir string) error {
	found, err := s.findApacheData()
	if err != nil || found == "" {
		return err
	}
	return &cmdline.Failure{
		Err:  fmt.Errorf("%s contains Apache ZooKeeper's data, which has not been imported into %s", found, dir),
		Code: cmdline.ExitUsage,
		Hint: s.importHint(dir) + ", or set dataDir to a new directory",
	}
}

// findApacheData returns a version-2 directory that contains snapshots or logs, or "".
func (s *settings) findApacheData() (string, error) {
	isData := func(e fs.DirEntry) bool {
		return strings.HasPrefix(e.Name(), "snapshot.") || strings.HasPrefix(e.Name(), "log.")
	}
	for _, dir := range s.apacheDirs() {
		entries, err := os.ReadDir(dir)
		if errors.Is(err, fs.ErrPermission) {
			err = fmt.Errorf("cannot check for Apache ZooKeeper's data: %w", err)
			return "", cmdline.WithHint(err, "run the server as the user that owns dataDir")
		}
		if slices.ContainsFunc(entries, isData) {
			return dir, nil
		}
	}
	return "", nil
}

// checkOverriddenData fails if the --data of a systemd unit would start an empty server, although the zoo.cfg in
// MW_SERVER_CONFIG has a dataDir with data. If both settings come from the same place, the override is deliberate.
// A member that joins a running ensemble receives that ensemble's data.
func (s *settings) checkOverriddenData(c *cli.Context, dir string) error {
	isHidden := s.name != "" && s.name == os.Getenv("MW_SERVER_CONFIG") && c.String("data") != os.Getenv("MW_SERVER_DATA")
	_, err := os.Stat(filepath.Join(dir, "IDENTITY"))
	if !isHidden || !s.Given("dataDir") || c.Bool("join") || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	found, err := s.findApacheData()
	if err != nil || found == "" {
		return err
	}
	startEmpty := "to start empty, set dataDir to a new directory"
	if s.isEnsemble(c) {
		startEmpty = "if another member has imported the data, move version-2 away"
	}
	return &cmdline.Failure{
		Err:  fmt.Errorf("--data overrides dataDir with the empty directory %s, but %s contains Apache ZooKeeper's data", dir, found),
		Code: cmdline.ExitUsage,
		Hint: "remove --data (in a systemd unit, override ExecStart); " + startEmpty,
	}
}

// ownershipHint adds the remedy to a permission error in the data directory dir.
func ownershipHint(err error, dir string) error {
	return cmdline.WithHint(err, "the user that runs the server must own the data; after a restore or an import as root, run chown -R USER %s", dir)
}

// warnIfImportIsOutdated warns if the source of the import in dir has newer transactions. It applies to a
// directory outside the dataDir of a zoo.cfg, which may be a trial copy of a running server.
func (s *settings) warnIfImportIsOutdated(dir string) {
	record, err := readApacheRecord(dir)
	if err != nil {
		return // nothing was imported
	}
	now, err := apache.ReadPosition(record.Dirs...)
	if err == nil && now.After(record.position()) {
		s.warnf("the import", "is outdated: %s; import again into an empty directory, or move version-2 away", describeNewerData(record.Dirs, now, dir))
	}
}

func describeNewerData(apacheDirs []string, now apache.Position, dir string) string {
	return fmt.Sprintf("%s contains transactions of Apache ZooKeeper that %s lacks, up to %s",
		apacheDirs[len(apacheDirs)-1], dir, describePosition(now))
}

func describePosition(p apache.Position) string {
	if p.Time.IsZero() {
		return fmt.Sprintf("zxid %#x", p.Zxid)
	}
	return fmt.Sprintf("zxid %#x (%s)", p.Zxid, p.Time.Local().Format(time.RFC3339))
}

// importHint explains how to import Apache ZooKeeper's data into dir.
func (s *settings) importHint(dir string) string {
	from := s.DataDir
	if len(s.apacheDirs()) > 1 {
		from = "--log-dir " + s.DataLogDir + " " + from
	}
	command := fmt.Sprintf("mw server import --data %s %s", dir, from)
	if len(s.Servers) < 2 {
		return "import it with " + command
	}
	return "import on one member only, from the last leader's data (" + command + "); on the other members, move version-2 away"
}
