package foreground

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/mwqueue/mw/submit"
	"golang.org/x/sys/unix"
)

// processStart precedes the upload of any input, so a task cannot know a later change to a local file.
var processStart = time.Now()

// changedSince reports whether a file has changed after t. It uses the status change time, which
// mv and cp -p also update.
func changedSince(path string, t time.Time) bool {
	var stat unix.Stat_t
	return unix.Lstat(path, &stat) == nil && time.Unix(stat.Ctim.Unix()).After(t)
}

// replaceWithBackup calls the replace function, which writes f into dir, and preserves the local file
// that was there. It returns the backup's path within dir, or "" if no content was replaced.
func replaceWithBackup(dir string, f submit.File, replace func() error) (backup string, _ error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return "", err
	}
	defer root.Close()
	old, err := root.Lstat(f.Path)
	if err != nil || !old.Mode().IsRegular() || old.Size() == 0 {
		return "", replace()
	}
	if backup, err = backUp(root, f.Path); err != nil {
		return "", fmt.Errorf("--fetch: cannot back up %s before replacing it: %w", filepath.Join(dir, f.Path), err)
	}
	err = replace()
	if f.Mode.IsRegular() && f.Size == old.Size() && sameContent(root, backup, f.Path) && root.Remove(backup) == nil {
		return "", err
	}
	return backup, err
}

// backUp gives a file an unused name in its directory. The name is hidden and has its own suffix, so
// that patterns such as * and *.xml do not match it.
func backUp(root *os.Root, path string) (string, error) {
	const maxBase = 240 // leaves room for the suffix in a name of 255 bytes
	dir, base := filepath.Split(path)
	for n := 1; ; n++ {
		backup := fmt.Sprintf("%s.%s.~%d~", dir, base[:min(len(base), maxBase)], n)
		if _, err := root.Lstat(backup); err == nil {
			continue
		}
		switch err := root.Link(path, backup); {
		case err == nil:
			return backup, nil
		case !errors.Is(err, fs.ErrExist): // Some file systems have no hard links.
			return backup, root.Rename(path, backup)
		}
	}
}

// sameContent reports whether both files are readable and equal.
func sameContent(root *os.Root, a, b string) bool {
	var sums [2][]byte
	for i, path := range []string{a, b} {
		f, err := root.Open(path)
		if err != nil {
			return false
		}
		sum := sha256.New()
		_, err = io.Copy(sum, f)
		if errors.Join(err, f.Close()) != nil {
			return false
		}
		sums[i] = sum.Sum(nil)
	}
	return bytes.Equal(sums[0], sums[1])
}
