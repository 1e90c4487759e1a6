// Package filetree reads and restores the metadata of directory trees, identifies files across hosts, and
// measures free disk space. Inputs and artifacts share it, so that
// every transfer preserves the same attributes: permissions, modification times and hard links.
package filetree

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Walk is like [fs.WalkDir] for all of root. Unlike root.FS(), it accepts names that are not UTF-8.
func Walk(root *os.Root, visit fs.WalkDirFunc) error {
	return fs.WalkDir(directories{root}, ".", visit)
}

// directories is a file system that opens only directories, and does not validate names.
type directories struct{ root *os.Root }

func (d directories) Open(name string) (fs.File, error) { return openDir(d.root, name) }

func openDir(root *os.Root, name string) (*os.File, error) {
	return root.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY, 0)
}

// Compare orders paths as [Walk] visits them: a directory's contents immediately follow the directory.
// Tar needs this order to restore the times of directories.
func Compare(a, b string) int {
	return strings.Compare(strings.ReplaceAll(a, "/", "\x00"), strings.ReplaceAll(b, "/", "\x00"))
}

// Permissions returns the bits of a mode that a transfer preserves. It omits setuid and setgid, because
// the owner changes.
func Permissions(mode fs.FileMode) fs.FileMode {
	if mode.IsDir() {
		return mode & (fs.ModePerm | fs.ModeSticky)
	}
	return mode.Perm()
}

// UnixPermissions is like [Permissions], in the numeric form of chmod.
func UnixPermissions(mode fs.FileMode) uint32 {
	if Permissions(mode)&fs.ModeSticky != 0 {
		return uint32(mode.Perm()) | syscall.S_ISVTX
	}
	return uint32(mode.Perm())
}

// Restore sets the permissions and the modification time of an entry, whose type the mode must include.
// A directory must be restored after its contents.
func Restore(root *os.Root, name string, mode fs.FileMode, modified time.Time) error {
	if err := SetTime(root, name, modified); err != nil || mode.Type() == fs.ModeSymlink {
		return err
	}
	return root.Chmod(name, Permissions(mode))
}

// SetTime sets an entry's access and modification times, unless the time is zero. Unlike root.Chtimes, it
// does not follow a symbolic link, and it supports years after 2262.
func SetTime(root *os.Root, name string, modified time.Time) error {
	if modified.IsZero() {
		return nil
	}
	dir, base := path.Split(name)
	if base == ".." {
		dir, base = name, "."
	}
	parent, err := openDir(root, cmp.Or(dir, "."))
	if err != nil {
		return err
	}
	defer parent.Close()
	t, err := unix.TimeToTimespec(modified)
	if err == nil {
		err = unix.UtimesNanoAt(int(parent.Fd()), base, []unix.Timespec{t, t}, unix.AT_SYMLINK_NOFOLLOW)
	}
	if err != nil {
		return &fs.PathError{Op: "set the time of", Path: name, Err: err}
	}
	return nil
}

// HardLinks detects regular files that have several names. The zero value is ready to use.
type HardLinks struct{ first map[inode]string }

type inode struct{ device, number uint64 }

// Add records a file. It returns the file's first recorded name, or "" if that is the given name.
func (h *HardLinks) Add(name string, info fs.FileInfo) string {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || stat.Nlink < 2 || !info.Mode().IsRegular() {
		return ""
	}
	id := inode{uint64(stat.Dev), stat.Ino}
	if first, seen := h.first[id]; seen && first != name {
		return first
	}
	if h.first == nil {
		h.first = make(map[inode]string)
	}
	h.first[id] = name
	return ""
}

// SyncDir syncs a directory, if the file system supports that.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	err = d.Sync()
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	return errors.Join(err, d.Close())
}

// WriteAtomically creates a file with the given prefix in tempDir, calls fill, and renames the file to name. After an
// error, it removes the file. It syncs neither the file nor a directory.
func WriteAtomically(tempDir, prefix, name string, fill func(*os.File) error) error {
	f, err := os.CreateTemp(tempDir, prefix)
	if err != nil {
		return err
	}
	if err = cmp.Or(fill(f), f.Close()); err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		_ = os.Remove(f.Name())
	}
	return err
}
