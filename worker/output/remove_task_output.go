package output

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/mwqueue/mw/task"
)

// RemoveTasks deletes the output and files of the tasks in the given znode tree for which the
// isRemoved function returns true. The tasks must have finished. In a shared directory, it also
// deletes the output that other workers wrote, because those workers may be gone.
func (s *Store) RemoveTasks(tree string, isRemoved func(task.Seq) bool) (err error) {
	dirs := []string{s.cfg.Dir}
	if s.cfg.Shared != "" {
		for dir, label := range s.otherDirs() {
			if label == s.restoreLog().Label() { // another copy of the cluster may still have the tasks
				dirs = append(dirs, dir)
			}
		}
	}
	for _, dir := range dirs {
		entries, failed := os.ReadDir(dir)
		for _, e := range entries {
			rest, inTree := strings.CutPrefix(e.Name(), tree+".")
			id, _, _ := strings.Cut(rest, ".")
			if n, ok := task.ParseSeq(id); !ok || !inTree || !isRemoved(n) {
				continue
			}
			s.sizes.Delete(e.Name())
			if err := RemoveTree(filepath.Join(dir, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
				failed = err
			}
		}
		if dir == s.cfg.Dir { // another worker's directory may belong to another user
			err = failed
		}
	}
	return err
}
