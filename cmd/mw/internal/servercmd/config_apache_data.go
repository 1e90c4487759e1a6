package servercmd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/apache"
	"github.com/urfave/cli/v2"
)

// chooseData sets the data directory in cfg, and checks it against the files of Apache ZooKeeper in dataDir.
// It writes no files: see recordStart.
func (s *settings) chooseData(c *cli.Context, cfg *zkserver.Config) (err error) {
	if cfg.Dir, err = s.dataDirectory(c); err != nil {
		return err
	}
	if s.ownData(c) {
		if err := s.checkOverriddenData(c, cfg.Dir); err != nil {
			return err
		}
	}
	// A standalone server with its own directory may be a trial next to a running ZooKeeper.
	replacesApache := !s.ownData(c) || s.isEnsemble(c) && s.Given("dataDir")
	if !replacesApache {
		if err := checkImportSource(cfg.Dir); err != nil || !s.NoEmptyDatabase {
			return err
		}
	}
	info, err := zkserver.ReadDirInfo(cfg.Dir)
	switch {
	case errors.Is(err, fs.ErrPermission):
		return ownershipHint(err, cfg.Dir)
	case err != nil:
		return fmt.Errorf("data directory %s: %w", cfg.Dir, err)
	case !info.HasData:
		return s.prepareFirstStart(c, cfg, replacesApache)
	case replacesApache:
		return s.checkNewerApacheData(c, cfg.Dir, info.BaseZxid)
	}
	return nil
}

// checkRestart fails if the server has data, and would refuse to start with it. Before the import, it accepts
// Apache ZooKeeper's data.
func (s *settings) checkRestart(c *cli.Context, cfg *zkserver.Config) error {
	dir, err := s.dataDirectory(c)
	if err != nil {
		return err
	}
	if info, _ := zkserver.ReadDirInfo(dir); !info.HasData { // also if the directory belongs to another account
		return nil
	}
	return s.chooseData(c, cfg)
}

// apacheDirs returns the directories in which Apache ZooKeeper stores its data with the same zoo.cfg.
func (s *settings) apacheDirs() []string {
	logs := cmp.Or(s.DataLogDir, s.DataDir)
	return slices.Compact([]string{filepath.Join(s.DataDir, "version-2"), filepath.Join(logs, "version-2")})
}

// prepareFirstStart applies to a server without data. If Apache ZooKeeper has data, or if db.autocreate forbids an
// empty tree, a standalone server fails, and a member waits for an ensemble.
func (s *settings) prepareFirstStart(c *cli.Context, cfg *zkserver.Config, replacesApache bool) (err error) {
	record, found := apacheRecord{Time: time.Now().UTC()}, ""
	if replacesApache {
		if found, err = s.findApacheData(); err != nil {
			return err
		}
	}
	p := &cfg.Ensemble.Predecessor
	switch {
	case found != "" && !s.isEnsemble(c):
		return &cmdline.Failure{
			Err:  fmt.Errorf("%s contains Apache ZooKeeper's data, which has not been imported into %s", found, cfg.Dir),
			Code: cmdline.ExitUsage,
			Hint: "import it with " + s.importCommand(c, cfg.Dir) + ", or set dataDir to a new directory",
		}
	case found != "":
		if record, err = recordOf(s.apacheDirs()...); err != nil {
			return uncheckedError(err)
		}
		p.HasData = true
		if p.Zxid, err = apache.LastZxid(s.apacheDirs()...); err != nil {
			return uncheckedError(err)
		}
	case s.NoEmptyDatabase:
		earlier, _ := readApacheRecord(cfg.Dir) // without a record, only a marker file counts
		record.Initialized = earlier.Initialized || slices.ContainsFunc(s.initializeMarkers(), exists)
		p.NoEmptyTree = !record.Initialized
	}
	if p.NoEmptyTree && !s.isEnsemble(c) {
		return &cmdline.Failure{
			Err:  fmt.Errorf("%s has no data, and db.autocreate=false prevents starting with an empty tree", cfg.Dir),
			Code: cmdline.ExitUsage,
			Hint: `check that the disk is mounted, or restore a backup; to start empty, create the file "initialize" in dataDir`,
		}
	}
	s.record = &record
	return nil
}

// initializeMarkers returns the paths of the file that allows one start with an empty tree, despite
// db.autocreate=false. Apache ZooKeeper's guide places the file in dataDir, but its server looks in dataLogDir.
func (s *settings) initializeMarkers() (paths []string) {
	if !s.NoEmptyDatabase || !s.Given("dataDir") {
		return nil
	}
	for _, dir := range s.apacheDirs() {
		paths = append(paths, filepath.Join(filepath.Dir(dir), "initialize"))
	}
	return paths
}

// recordStart stores the record that chooseData has prepared, and uses up the marker files. The server must have
// opened the data directory dir.
func (s *settings) recordStart(c *cli.Context, dir string) error {
	if !s.ownData(c) {
		if err := s.recordDataLocation(dir); err != nil {
			return err
		}
	}
	if s.record != nil {
		if err := s.record.write(dir); err != nil {
			return err
		}
	}
	for _, marker := range slices.DeleteFunc(s.initializeMarkers(), func(name string) bool { return !exists(name) }) {
		if err := os.Remove(marker); err != nil {
			return err
		}
	}
	return nil
}

// checkNewerApacheData fails if Apache ZooKeeper has transactions that the data in dir lacks. That data has started
// at baseZxid.
func (s *settings) checkNewerApacheData(c *cli.Context, dir string, baseZxid int64) error {
	now, err := recordOf(s.apacheDirs()...)
	if err != nil {
		return uncheckedError(err)
	}
	var outdated bool
	switch record, err := readApacheRecord(dir); {
	case err == nil:
		// A standalone server that started empty cannot have received any of ZooKeeper's transactions.
		neverImported := len(record.Dirs) == 0 && !record.NoLog && !s.isEnsemble(c)
		outdated = record.provesOutdated(now.position()) || neverImported && now.Zxid != 0
	case !errors.Is(err, fs.ErrNotExist):
		return cmdline.WithHint(err, "the server needs this file to detect newer data of Apache ZooKeeper; if there is none, remove the file")
	default:
		// A restore, or a release before 1.7.0, has created the directory without a record. A restore skips epochs,
		// so its zxid alone does not reveal that ZooKeeper has run since.
		identity, err := os.Stat(filepath.Join(dir, "IDENTITY"))
		outdated = err == nil && now.Time.After(identity.ModTime())
		if baseZxid != 0 {
			outdated, s.record = outdated || now.Zxid > baseZxid, &now
		}
	}
	if outdated {
		return newerDataError(s.apacheDirs(), now.position(), dir, s.twoHistoriesHint(c, dir))
	}
	return nil
}

// uncheckedError explains an error from reading Apache ZooKeeper's files.
func uncheckedError(err error) error {
	err = fmt.Errorf("cannot check for Apache ZooKeeper's data: %w", err)
	return cmdline.WithHint(err, "run the server as the user that owns dataDir, or move version-2 away if you do not need its data")
}

// findApacheData returns a version-2 directory that contains snapshots or logs, or "".
func (s *settings) findApacheData() (string, error) {
	isData := func(e fs.DirEntry) bool {
		return strings.HasPrefix(e.Name(), "snapshot.") || strings.HasPrefix(e.Name(), "log.")
	}
	for _, dir := range s.apacheDirs() {
		entries, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", uncheckedError(err)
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

// checkImportSource fails if the source of the import in dir has newer transactions. It applies to a directory outside
// the dataDir of a zoo.cfg. ZooKeeper may still be in use there, so the remedy leaves its files alone.
func checkImportSource(dir string) error {
	record, err := readApacheRecord(dir)
	if err != nil {
		return nil // nothing was imported
	}
	now, err := apache.ReadPosition(record.Dirs...)
	if err != nil || !now.After(record.position()) { // the server's user may have no access to the source
		return nil
	}
	hint := fmt.Sprintf("to keep mw's data, as in a trial, remove the file %s; to replace it with ZooKeeper's data, move %s away and import again",
		filepath.Join(dir, apacheRecordFile), dir)
	return newerDataError(record.Dirs, now, dir, hint)
}

// importCommand returns the command that imports Apache ZooKeeper's data into dir.
func (s *settings) importCommand(c *cli.Context, dir string) string {
	if s.name != "" && !s.ownData(c) && !s.keys {
		return "mw server import --config " + s.name
	}
	from := s.DataDir
	if len(s.apacheDirs()) > 1 {
		from = "--log-dir " + s.DataLogDir + " " + from
	}
	return fmt.Sprintf("mw server import --data %s %s", dir, from)
}

// twoHistoriesHint explains how to choose between Apache ZooKeeper's data and the data in dir.
func (s *settings) twoHistoriesHint(c *cli.Context, dir string) string {
	again := fmt.Sprintf("move %s away and run %s", dir, s.importCommand(c, dir))
	if s.isEnsemble(c) {
		again = fmt.Sprintf("stop all members, move %s away on each, and run %s on ZooKeeper's last leader", dir, s.importCommand(c, dir))
	}
	return "to keep mw's data, move version-2 away; to replace it with ZooKeeper's data, " + again
}

// migrationHint adds the remedy if a member has stopped because of an import, or for lack of one.
func (s *settings) migrationHint(c *cli.Context, err error, dir string) error {
	switch {
	case errors.Is(err, zkserver.ErrOutdatedImport):
		return cmdline.WithHint(err, "move %s away, and import on the member that has those transactions; to discard them instead, move version-2 away on that member", dir)
	case errors.Is(err, zkserver.ErrNotImported):
		return cmdline.WithHint(err, "%s", s.twoHistoriesHint(c, dir))
	case errors.Is(err, zkserver.ErrSecondEnsemble):
		if found, _ := s.findApacheData(); found != "" && s.Given("dataDir") {
			return cmdline.WithHint(err, "only one member needs an import; to let this member copy the other's data, move %s away, leave version-2 in place, and start again", dir)
		}
	}
	return err
}
