package output

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"github.com/mwqueue/mw/internal/sys/filetree"
)

// copyChunk is the number of bytes copied between checks for cancellation.
const copyChunk = 8 << 20

// copyTree copies a directory, preserving permissions, modification times and hard links. It skips special
// files and files that the directory's owner cannot read. If ctx is done, it returns the cause.
func copyTree(ctx context.Context, from, to string) error {
	root, err := os.OpenRoot(from)
	if err != nil {
		return err
	}
	defer root.Close()
	c := treeCopy{from: root}
	if c.top, err = root.Stat("."); err != nil {
		return err
	}
	if err := os.Mkdir(to, 0o700); err != nil {
		return err
	}
	if c.to, err = os.OpenRoot(to); err != nil {
		return err
	}
	defer c.to.Close()
	made := []string{"."} // created directories and symbolic links; their metadata is set last
	err = filetree.Walk(root, func(name string, e fs.DirEntry, err error) error {
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil || name == "." || !isKept(e.Type()):
			return ignoreDenied(err)
		case e.Type().IsRegular():
			return ignoreDenied(c.copyFile(ctx, name))
		}
		if made = append(made, name); e.IsDir() {
			return c.to.Mkdir(name, 0o700)
		}
		target, err := root.Readlink(name)
		if err != nil {
			return err
		}
		return c.to.Symlink(target, name)
	})
	for _, name := range slices.Backward(made) {
		if info, statErr := root.Lstat(name); statErr == nil {
			err = errors.Join(err, filetree.Restore(c.to, name, info.Mode(), info.ModTime()))
		}
	}
	return err
}

// A treeCopy is the state of one call of [copyTree].
type treeCopy struct {
	from, to *os.Root
	top      fs.FileInfo // describes the source directory
	links    filetree.HardLinks
}

func (c *treeCopy) copyFile(ctx context.Context, name string) error {
	in, info, err := openRegular(c.from, c.top, name)
	if err != nil {
		return err
	}
	defer in.Close()
	if first := c.links.Add(name, info); first != "" && c.to.Link(first, name) == nil {
		return nil
	}
	out, err := c.to.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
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
	return errors.Join(err, out.Close(), filetree.Restore(c.to, name, info.Mode(), info.ModTime()))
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
	_ = filetree.Walk(root, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() {
			_ = root.Chmod(path, 0o700) // must happen before WalkDir reads the directory
		}
		return nil
	})
}
