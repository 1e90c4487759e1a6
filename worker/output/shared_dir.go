package output

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/google/uuid"

	"github.com/mwqueue/mw/internal/records"
)

// storeFile is the name of the file that holds a directory's ID.
const storeFile = "store"

// Identify returns the ID of an output directory, which clients use to locate the worker that
// serves it. It creates the ID if necessary. Several processes may call it concurrently.
func Identify(dir string) (string, error) {
	path := filepath.Join(dir, storeFile)
	for {
		id, err := os.ReadFile(path)
		if err == nil {
			return strings.TrimSpace(string(id)), nil
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
		made := path + "." + uuid.NewString()
		if err := os.WriteFile(made, []byte(strings.ReplaceAll(uuid.NewString(), "-", "")[:16]+"\n"), 0o600); err != nil {
			return "", err
		}
		err = os.Link(made, path) // unlike a rename, a hard link never overwrites an existing file
		if removed := os.Remove(made); err == nil || errors.Is(err, fs.ErrExist) {
			err = removed
		}
		if err != nil {
			return "", err
		}
	}
}

// sharePrefix is the name prefix of each worker's subdirectory in a shared directory.
const sharePrefix = "output-"

// ShareOf returns a worker's subdirectory within the shared directory, given the worker's name and
// the ID of its data directory.
func ShareOf(shared, name, id string) string {
	return filepath.Join(shared, sharePrefix+name+"-"+id[:min(len(id), 8)])
}

// find calls the open function with this store's directory. As long as the result is
// fs.ErrNotExist, it tries the directories of the other workers.
func (s *Store) find(open func(*os.Root) error) error {
	err := open(s.dir.Load().Root)
	if !errors.Is(err, fs.ErrNotExist) || s.cfg.Shared == "" {
		return err
	}
	for _, dir := range slices.Backward(s.readableDirs()) {
		root, rootErr := os.OpenRoot(dir)
		if rootErr != nil {
			continue
		}
		found := open(root)
		_ = root.Close()
		if !errors.Is(found, fs.ErrNotExist) {
			return found
		}
	}
	return err
}

// labelSuffix names the file beside a worker's subdirectory that holds its [records.RestoreLog.Label].
// Only the workers of a restored cluster have such a file.
const labelSuffix = ".restore"

// SetRestores sets the IDs of the restores that the worker's cluster has gone through, oldest first.
// They separate the output of a restored cluster from its original's output in a shared directory.
func (s *Store) SetRestores(ids []string) error {
	if s.cfg.Shared == "" {
		return nil
	}
	restores, file := records.RestoreLog(ids), s.cfg.Dir+labelSuffix
	s.restores.Store(&restores)
	switch {
	case readLabel(s.cfg.Dir) == restores.Label():
		return nil
	case len(restores) == 0:
		return os.Remove(file)
	}
	return os.WriteFile(file, []byte(restores.Label()), 0o644)
}

// readLabel returns the label of a worker's subdirectory, or "" if the label is unreadable.
func readLabel(dir string) string {
	label, err := os.ReadFile(dir + labelSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return records.OriginalLabel
	}
	return string(label)
}

func (s *Store) restoreLog() records.RestoreLog {
	if restores := s.restores.Load(); restores != nil {
		return *restores
	}
	return nil
}

// otherDirs returns the directories of the other workers that use the shared directory, with their labels.
func (s *Store) otherDirs() map[string]string {
	entries, err := os.ReadDir(s.cfg.Shared)
	if err != nil {
		s.cfg.Log.Warn().Str("path", s.cfg.Shared).Err(err).Msg("cannot list the shared output directory")
	}
	labels := map[string]string{}
	for _, e := range entries { // sorted, so a directory precedes its label
		dir, isLabel := strings.CutSuffix(filepath.Join(s.cfg.Shared, e.Name()), labelSuffix)
		switch {
		case isLabel && labels[dir] != "":
			labels[dir] = readLabel(dir)
		case e.IsDir() && strings.HasPrefix(e.Name(), sharePrefix) && dir != s.cfg.Dir:
			labels[dir] = records.OriginalLabel
		}
	}
	return labels
}

// readableDirs returns the other workers' directories, except those of other restored copies of the
// cluster. Directories from before a restore come first.
func (s *Store) readableDirs() []string {
	labels, restores := s.otherDirs(), s.restoreLog()
	rank := func(dir string) int { return restores.Rank(labels[dir]) }
	dirs := slices.DeleteFunc(slices.Sorted(maps.Keys(labels)), func(dir string) bool { return rank(dir) == 0 })
	slices.SortStableFunc(dirs, func(a, b string) int { return rank(a) - rank(b) })
	return dirs
}

const (
	// sweepInterval is how often a worker touches its directory as a heartbeat and checks for
	// directories of dead workers.
	sweepInterval = 10 * time.Minute

	// goneAfter is the minimum heartbeat age at which a worker counts as dead. It allows for clock
	// skew.
	goneAfter = time.Hour
)

// sweep removes the directories of dead workers once their content has expired. Live workers prune
// their own output, because other workers cannot see which attempts are running.
func (s *Store) sweep(now time.Time) {
	if s.cfg.Shared == "" || now.Sub(s.swept) < sweepInterval {
		return
	}
	s.swept = now
	_ = os.Chtimes(s.cfg.Dir, now, now)
	for dir := range s.otherDirs() {
		if info, err := os.Stat(dir); err == nil && now.Sub(info.ModTime()) > max(s.cfg.Age, goneAfter) {
			_ = RemoveTree(dir) // if the worker comes back, it recreates the directory
			_ = os.Remove(dir + labelSuffix)
		}
	}
}

// partStream is the name suffix of an attempt's ".files" directory while it is being copied.
const partStream = "part"

// move renames a directory, or copies it if the destination is on another file system. Cancelling
// ctx aborts the copy.
func move(ctx context.Context, from, to string) error {
	err := os.Rename(from, to)
	if !errors.Is(err, syscall.EXDEV) {
		return err
	}
	part := strings.TrimSuffix(to, filesStream) + partStream // hides the incomplete copy from readers
	err = errors.Join(RemoveTree(part), copyTree(ctx, from, part))
	if err == nil {
		err = os.Rename(part, to)
	}
	if err != nil {
		_ = RemoveTree(part)
		return fmt.Errorf("copy files: %w", err)
	}
	return RemoveTree(from)
}
