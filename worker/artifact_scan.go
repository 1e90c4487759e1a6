package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/account"
)

// scanArtifacts returns the manifest of a scratch directory, and adds its files to u. Like
// [output.Store.KeepFiles], it skips special files and files that the command could not read.
func scanArtifacts(ctx context.Context, root *os.Root, u upload) (blob.Manifest, error) {
	top, err := root.Stat(".")
	if err != nil {
		return nil, err
	}
	var entries []blob.Entry
	var links filetree.HardLinks
	add := func(name string) error {
		info, err := root.Lstat(name)
		if err != nil {
			return err
		}
		e := blob.NewEntry(name, info)
		switch {
		case info.IsDir():
		case info.Mode().Type() == fs.ModeSymlink:
			var target string
			target, err = root.Readlink(name)
			e.Link = blob.Name(target)
		case info.Mode().IsRegular():
			e.HardLink = blob.Name(links.Add(name, info))
			e.Blob, err = u.add(ctx, func() (io.ReadCloser, error) { return openArtifact(root, top, name) })
		default:
			return nil
		}
		if err != nil {
			return err
		}
		if entries = append(entries, e); len(entries) > blob.MaxEntries {
			return fmt.Errorf("more than %d files", blob.MaxEntries)
		}
		return nil
	}
	err = filetree.Walk(root, func(name string, _ fs.DirEntry, err error) error {
		if name == "." {
			return err
		}
		if err == nil {
			err = add(name)
		}
		if errors.Is(err, fs.ErrPermission) {
			return nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return blob.NewManifest(entries)
}

// recordUnreadableFiles checks whether permissions exclude a part of a scratch directory from the attempt's files.
// That fails a success, and adds a warning to any other outcome.
func recordUnreadableFiles(dir string, r *task.Attempt) {
	top, err := os.Lstat(dir)
	if err != nil || !top.IsDir() {
		return
	}
	record := func(name string) {
		if r.Outcome == task.OutcomeDone {
			failSuccess(r, fmt.Sprintf("%s: no read permission for %.200q%s", warning.FilesNotKept, name, filesRemedy))
			return
		}
		warning.Add(r, warning.New(warning.UnreadableFiles, "%s, starting with %.200q", warning.UnreadableFilesPhrase, name))
	}
	root, err := os.OpenRoot(dir)
	if errors.Is(err, fs.ErrPermission) {
		record(".")
	}
	if err != nil {
		return
	}
	defer root.Close()
	visited := 0
	_ = filetree.Walk(root, func(name string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			var f io.Closer
			if f, err = openArtifact(root, top, name); err == nil {
				_ = f.Close()
			}
		}
		denied := errors.Is(err, fs.ErrPermission)
		if denied {
			record(name)
		}
		if visited++; denied || visited > blob.MaxEntries {
			return fs.SkipAll
		}
		return nil
	})
}

// openArtifact opens a file of a scratch directory, which another command may have replaced.
func openArtifact(root *os.Root, top fs.FileInfo, name string) (io.ReadCloser, error) {
	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() || !account.MayRead(top, info) {
		return nil, errors.Join(cmp.Or(err, fs.ErrPermission), f.Close())
	}
	return f, nil
}
