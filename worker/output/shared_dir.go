package output

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/google/uuid"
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
	for _, dir := range s.otherDirs() {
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

// otherDirs returns the directories of the other workers that use the shared directory.
func (s *Store) otherDirs() (dirs []string) {
	entries, err := os.ReadDir(s.cfg.Shared)
	if err != nil {
		s.cfg.Log.Warn().Str("path", s.cfg.Shared).Err(err).Msg("cannot list the shared output directory")
	}
	for _, e := range entries {
		if dir := filepath.Join(s.cfg.Shared, e.Name()); e.IsDir() && strings.HasPrefix(e.Name(), sharePrefix) && dir != s.cfg.Dir {
			dirs = append(dirs, dir)
		}
	}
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
	for _, dir := range s.otherDirs() {
		if info, err := os.Stat(dir); err == nil && now.Sub(info.ModTime()) > max(s.cfg.Age, goneAfter) {
			_ = RemoveTree(dir) // if the worker comes back, it recreates the directory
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
