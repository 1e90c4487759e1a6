package account

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// Resolve returns dir with all symlinks resolved, so that the run-as user cannot redirect the path
// later by changing a symlink. The last components of dir need not exist.
func Resolve(dir string) (string, error) {
	real, err := filepath.EvalSymlinks(dir)
	if !errors.Is(err, fs.ErrNotExist) || filepath.Dir(dir) == dir {
		return real, err
	}
	real, err = Resolve(filepath.Dir(dir))
	return filepath.Join(real, filepath.Base(dir)), err
}

// MakeWay creates a directory and its missing parents so that the user can traverse them but not
// list them. path must not contain symlinks. MakeWay fails if the user cannot traverse, or could
// replace, any component of path.
func (a *Account) MakeWay(path string) error {
	if err := a.CheckFixed(path); err != nil {
		return err
	}
	if err := a.checkTraversable(filepath.Dir(path)); err != nil {
		return err
	}
	if err := makeMissing(path); err != nil {
		return err
	}
	if err := a.CheckFixed(path); err != nil { // in /tmp, the user may have created the directory first
		return err
	}
	info, err := os.Stat(path)
	if err == nil && info.Mode()&0o011 != 0o011 { // created by a worker without --run-as
		err = os.Chmod(path, info.Mode()|0o011)
	}
	if err != nil {
		return err
	}
	return a.checkTraversable(path)
}

// checkTraversable returns an error if the user cannot traverse an existing component of path.
func (a *Account) checkTraversable(path string) error {
	return a.Do(func() error {
		for _, dir := range ancestors(path) {
			if err := a.Access(dir, unix.X_OK); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("commands run as the user %s, who has no permission to enter %s: store the worker's data elsewhere, such as --data /var/lib/mw-worker", a.Name, dir)
			}
		}
		return nil
	})
}

func makeMissing(path string) error {
	for _, dir := range ancestors(path) {
		err := os.Mkdir(dir, 0o711)
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err == nil {
			err = os.Chmod(dir, 0o711) // override the umask
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// CheckFixed returns an error if the user could replace a component of path, or an entry of the
// directory at path. The worker would then operate on the replacement as root.
func (a *Account) CheckFixed(path string) error {
	if a == nil {
		return nil
	}
	return a.Do(func() error {
		for _, dir := range ancestors(path) {
			info, err := os.Stat(dir)
			if errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist) {
				return nil // the user cannot reach the remaining components, or the worker will create them
			}
			if err != nil {
				return err
			}
			stat, ok := info.Sys().(*syscall.Stat_t)
			isTheirs := ok && stat.Uid == a.UID
			// In a sticky directory such as /tmp, users can replace only their own files.
			sticky := info.Mode()&fs.ModeSticky != 0 && dir != path
			if isTheirs || !sticky && a.Access(dir, unix.W_OK) == nil {
				advice := "store them elsewhere"
				if isTheirs && dir == path {
					advice = "chown -R root " + dir
				}
				return fmt.Errorf("commands run as the user %s, who could replace the worker's files in %s: %s", a.Name, dir, advice)
			}
		}
		return nil
	})
}

// ancestors returns path and all its ancestors, starting at the root.
func ancestors(path string) (dirs []string) {
	if up := filepath.Dir(path); up != path {
		dirs = ancestors(up)
	}
	return append(dirs, path)
}
