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
// without sessions. It replaces the directory of a stopped member that has never joined an ensemble.
// The caller must not use the tree afterwards.
func Import(dir string, t *tree.Tree) error {
	if err := emptyIfNeverJoined(dir); err != nil {
		return fmt.Errorf("zkserver: %w", err)
	}
	return createDir(dir, time.Now().UnixMilli(), snapshot.State{Zxid: t.LastZxid(), Sessions: session.NewTable(nil), Tree: t})
}

// emptyIfNeverJoined empties dir if it belongs to a member that was started, but has never joined an ensemble.
func emptyIfNeverJoined(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, identityName)); err != nil {
		return nil // createDir checks the directory
	}
	lock, err := wal.OS.Lock(filepath.Join(dir, lockName))
	if err != nil {
		return err
	}
	defer lock.Close()
	if info, err := ensemble.ReadDirInfo(dir); err != nil || info.HasData {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.IsDir() || e.Name() == identityName {
			continue
		}
		if err := os.Remove(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return os.Remove(filepath.Join(dir, identityName)) // last, so that an interrupted call can be repeated
}

const (
	lockName     = "LOCK"
	identityName = "IDENTITY" // a server refuses a non-empty directory without this file; see package wal
	partPrefix   = ".part-"
)

// createDir atomically creates a data directory. A new directory is written under a temporary name
// and then renamed. An existing directory may be a mount point, which cannot be replaced and may be
// the only place with enough space. In that case the files are staged in a subdirectory and then
// moved up, with the identity file last.
func createDir(dir string, ms int64, state snapshot.State) error {
	dir = filepath.Clean(dir)
	exists, err := checkEmpty(dir)
	if err != nil {
		return err
	}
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
