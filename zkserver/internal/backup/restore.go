package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/session"
	"github.com/mwqueue/mw/zkserver/internal/snapshot"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wal"
)

// Restore creates a data directory with the backup's state, including its sessions. Sessions whose
// clients do not reconnect expire as usual. dir must not exist, or must be empty except for
// lost+found. A server refuses to start on a partially written directory.
func (b *Backup) Restore(dir string) error {
	b.state.Tree = b.Tree
	return createDir(dir, b.Time.UnixMilli(), b.state)
}

// Import is like [Backup.Restore], but creates the data directory from a tree and its last zxid,
// without sessions. It replaces the empty log of a stopped member that has never joined an ensemble.
// The caller must not use the tree afterwards.
func Import(dir string, t *tree.Tree) error {
	ms, state := time.Now().UnixMilli(), snapshot.State{Zxid: t.LastZxid(), Sessions: session.NewTable(nil), Tree: t}
	if _, err := os.Stat(filepath.Join(dir, identityName)); err != nil {
		return createDir(dir, ms, state)
	}
	lock, err := wal.OS.Lock(filepath.Join(dir, lockName))
	if err != nil {
		return fmt.Errorf("zkserver: %w", err)
	}
	defer lock.Close()
	if err := removeUnusedLog(dir); err != nil {
		return fmt.Errorf("zkserver: %w", err)
	}
	return writeDir(dir, true, ms, state)
}

// removeUnusedLog removes the log of a member that has never joined an ensemble, and fails for any other server.
// The identity stays until the import replaces it, so that an interrupted import can be repeated.
func removeUnusedLog(dir string) error {
	info, err := ensemble.ReadDirInfo(dir)
	if err != nil {
		return err
	}
	if info.HasData {
		return fmt.Errorf("%s is not empty: use a new directory", dir)
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if name := e.Name(); wal.IsLogFile(name) && name != identityName && name != lockName {
			err = errors.Join(err, os.Remove(filepath.Join(dir, name)))
		}
	}
	return err
}

const (
	lockName     = "LOCK"
	identityName = "IDENTITY" // a server refuses a non-empty directory without this file; see package wal
	partPrefix   = ".part-"
)

// createDir writes a data directory, which must be missing or empty.
func createDir(dir string, ms int64, state snapshot.State) error {
	dir = filepath.Clean(dir)
	exists, err := checkEmpty(dir)
	if err != nil {
		return err
	}
	return writeDir(dir, exists, ms, state)
}

// writeDir atomically writes a data directory. A new directory is written under a temporary name
// and then renamed. An existing directory may be a mount point, which cannot be replaced and may be
// the only place with enough space. In that case the files are staged in a subdirectory and then
// moved up, with the identity file last.
func writeDir(dir string, exists bool, ms int64, state snapshot.State) error {
	parent, pattern := dir, partPrefix
	if !exists {
		parent, pattern = filepath.Dir(dir), "."+strings.TrimPrefix(filepath.Base(dir), ".")+partPrefix
		if err := os.MkdirAll(parent, 0o755); err != nil {
			return fmt.Errorf("zkserver: %w", err)
		}
	}
	part, err := os.MkdirTemp(parent, pattern)
	if err != nil {
		return fmt.Errorf("zkserver: %w", err)
	}
	// Use the Raft term that a new log starts with, so that the server's next term starts a new
	// zxid epoch.
	state.Term = 1
	err = ensemble.Seed(ensemble.Config{Dir: part, BaseZxid: state.Zxid}, ms, state.Capture())
	switch {
	case err != nil:
	case exists:
		err = moveInto(dir, part)
	default:
		err = os.Rename(part, dir)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("zkserver: %w", err), os.RemoveAll(part))
	}
	return filetree.SyncDir(parent)
}

// checkEmpty reports whether dir exists. It returns an error if dir exists and is not empty.
func checkEmpty(dir string) (exists bool, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("zkserver: %w", err)
	}
	var names []string
	for _, e := range entries {
		if e.Name() != "lost+found" {
			names = append(names, e.Name())
		}
	}
	partial := func(name string) bool { return strings.HasPrefix(name, partPrefix) }
	switch {
	case len(names) == 0:
		return true, nil
	case slices.ContainsFunc(names, partial) && !slices.Contains(names, identityName):
		return true, fmt.Errorf("zkserver: %s is not empty: an earlier restore or import was interrupted; remove its contents, including .part-*, and try again", dir)
	}
	return true, fmt.Errorf("zkserver: %s is not empty: use a new directory", dir)
}

// moveInto moves the files of a staging subdirectory, given by the part parameter, up into dir, and
// then removes the subdirectory. The identity file is moved last, so a server cannot start on an
// incomplete directory. On an error, moveInto removes the files that it has moved.
func moveInto(dir, part string) (err error) {
	entries, err := os.ReadDir(part)
	if err != nil {
		return err
	}
	var moved []string
	defer func() {
		for _, name := range moved {
			if err != nil {
				err = errors.Join(err, os.Remove(filepath.Join(dir, name)))
			}
		}
	}()
	move := func(name string) error {
		err := os.Rename(filepath.Join(part, name), filepath.Join(dir, name))
		if err == nil {
			moved = append(moved, name)
		}
		return err
	}
	for _, e := range entries {
		if e.Name() != identityName {
			if err := move(e.Name()); err != nil {
				return err
			}
		}
	}
	if err := filetree.SyncDir(dir); err != nil {
		return err
	}
	if err := move(identityName); err != nil {
		return err
	}
	if err := filetree.SyncDir(dir); err != nil {
		return err
	}
	return os.Remove(part)
}
