package output

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/mwqueue/mw/worker/account"
)

// copyChunk is the number of bytes copied between checks for cancellation.
const copyChunk = 8 << 20

// copyTree copies a directory, preserving permissions and modification times. It skips special
// files and files that the directory's owner cannot read. If ctx is done, it returns the cause.
func copyTree(ctx context.Context, from, to string) error {
	root, err := os.OpenRoot(from)
	if err != nil {
		return err
	}
	defer root.Close()
	top, err := root.Stat(".")
	if err != nil {
		return err
	}
	var made []string // created directories; their permissions are set last
	err = fs.WalkDir(root.FS(), ".", func(name string, e fs.DirEntry, err error) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil || !isKept(e.Type()) {
			return ignoreDenied(err)
		}
		copied := filepath.Join(to, name)
		switch {
		case e.IsDir():
			made = append(made, name)
			return os.Mkdir(copied, 0o700)
		case e.Type().IsRegular():
			return ignoreDenied(copyFile(ctx, root, name, copied, top))
		}
		target, err := root.Readlink(name)
		if err != nil {
			return err
		}
		return os.Symlink(target, copied)
	})
	for _, name := range slices.Backward(made) {
		if info, statErr := root.Lstat(name); statErr == nil {
			err = errors.Join(err, copyMetadata(filepath.Join(to, name), info))
		}
	}
	return err
}

// copyFile copies the named file from root to the path in the to parameter. The top parameter
// describes the root directory.
func copyFile(ctx context.Context, root *os.Root, name, to string, top fs.FileInfo) error {
	in, info, err := openRegular(root, name)
	if err != nil {
		return err
	}
	defer in.Close()
	if !account.MayRead(top, info) {
		return nil
	}
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	for err == nil {
		if _, err = io.CopyN(out, in, copyChunk); err == nil && ctx.Err() != nil {
			err = context.Cause(ctx)
		}
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return errors.Join(err, out.Close(), copyMetadata(to, info))
}

// copyMetadata sets the permissions and modification time of path to those of the original.
func copyMetadata(path string, of fs.FileInfo) error {
	return errors.Join(os.Chmod(path, of.Mode().Perm()), os.Chtimes(path, of.ModTime(), of.ModTime()))
}

// RemoveTree removes a file or a directory tree, including read-only subdirectories. A missing path
// is not an error.
func RemoveTree(dir string) error {
	if err := syscall.Rmdir(dir); err == nil || err == syscall.ENOENT {
		return nil // the common case: dir was empty
	}
	err := os.RemoveAll(dir)
	if errors.Is(err, fs.ErrPermission) {
		makeWritable(dir)
		err = os.RemoveAll(dir)
	}
	return err
}

// makeWritable adds write permission to dir and its subdirectories, where this user owns them. Some
// programs create read-only directories, such as Go's module cache.
func makeWritable(dir string) {
	if os.Chmod(dir, 0o700) != nil {
		return
	}
	root, err := os.OpenRoot(dir) // does not follow symlinks that leave dir
	if err != nil {
		return
	}
	defer root.Close()
	_ = fs.WalkDir(root.FS(), ".", func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() {
			_ = root.Chmod(path, 0o700) // must happen before WalkDir reads the directory
		}
		return nil
	})
}
