package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// FS is the file system interface that the log uses. [OS] is the real implementation. Package
// waltest provides one that simulates power failures.
//
// Errors must match these values in errors.Is: syscall.ENOSPC or EDQUOT for a full disk, EMFILE or
// ENFILE for a lack of file descriptors, and fs.ErrNotExist for a missing file.
type FS interface {
	// MkdirAll durably creates a directory and its parents.
	MkdirAll(dir string) error

	// ReadDir returns the names in a directory, sorted.
	ReadDir(dir string) ([]string, error)

	// Create creates or truncates a file and opens it for reading and writing.
	Create(name string) (File, error)

	// Open opens an existing file for reading and writing.
	Open(name string) (File, error)

	// Rename atomically renames oldname to newname, replacing any existing file.
	Rename(oldname, newname string) error

	// Remove deletes a file.
	Remove(name string) error

	// OpenDir opens a directory so that it can be synced.
	OpenDir(dir string) (Dir, error)

	// Free returns the approximate number of bytes available in a directory.
	Free(dir string) (int64, error)

	// Lock creates the lock file if necessary and locks it until Close is called. It fails
	// immediately with ErrLocked if the file is already locked.
	Lock(name string) (io.Closer, error)
}

// A Dir is an open directory of an [FS].
type Dir interface {
	// Sync makes the names in the directory durable.
	Sync() error
	io.Closer
}

// A File is an open file of an [FS].
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer

	// Size is the length of the file in bytes.
	Size() (int64, error)

	// Datasync blocks until all written data, and the file size needed to read it, are durable.
	// After an error, the state of the data is unknown.
	Datasync() error

	// WriteSync writes p at off, within the current file size, and blocks until these bytes are
	// durable. After an error, the state of the data is unknown. Calls must not overlap.
	WriteSync(p []byte, off int64) error
}

// OS is the operating system's file system.
var OS FS = osFS{}

type osFS struct{}

func (osFS) MkdirAll(dir string) error { return mkdirAll(dir, syncDir) }

// mkdirAll creates a directory and its parents. It then calls the sync function for each directory
// in which it created a subdirectory, deepest first.
func mkdirAll(dir string, sync func(string) error) error {
	var parents []string // parents of the directories to create
	for d := filepath.Clean(dir); ; d = filepath.Dir(d) {
		if _, err := os.Stat(d); !errors.Is(err, fs.ErrNotExist) || d == filepath.Dir(d) {
			break
		}
		parents = append(parents, filepath.Dir(d))
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for _, d := range parents {
		if err := sync(d); err != nil {
			return err
		}
	}
	return nil
}

func (osFS) ReadDir(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, nil
}

func (osFS) Create(name string) (File, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	return &osFile{File: f}, nil
}

func (osFS) Open(name string) (File, error) {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return &osFile{File: f}, nil
}

func (osFS) Rename(oldname, newname string) error { return os.Rename(oldname, newname) }

func (osFS) Remove(name string) error { return os.Remove(name) }

func (osFS) OpenDir(dir string) (Dir, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	return d, nil
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}

// Free ignores disk quotas.
func (osFS) Free(dir string) (int64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return int64(s.Bavail) * int64(s.Bsize), nil
}

// Lock uses flock(2), so the lock is released however the process exits. The file contains the
// process ID, which is used only in error messages.
func (osFS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		defer f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			holder, _ := io.ReadAll(io.LimitReader(f, 32))
			return nil, fmt.Errorf("%w (process %s)", ErrLocked, strings.TrimSpace(string(holder)))
		}
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}
	if err := f.Truncate(0); err == nil {
		fmt.Fprintln(f, os.Getpid())
	}
	return f, nil
}

type osFile struct {
	*os.File
	direct directFile // direct I/O handle for the same file
}

// WriteSync implements File.
func (f *osFile) WriteSync(p []byte, off int64) error {
	if done, err := f.direct.write(f.File, p, off); done {
		return err
	}
	if _, err := f.WriteAt(p, off); err != nil {
		return err
	}
	return f.Datasync()
}

func (f *osFile) Close() error { return errors.Join(f.direct.close(), f.File.Close()) }

func (f *osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
