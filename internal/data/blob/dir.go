package blob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/filetree"
)

// A Dir is a [Backend] in a directory, with one file per object. Only the directory's owner can
// access it. An upload is written to a temporary file, synced and then renamed.
type Dir struct{ root string }

// tempDir holds unfinished uploads. No key can start with its name.
const tempDir = ".tmp"

// CreateDir creates a store in the directory root, unless it exists.
func CreateDir(root string) (*Dir, error) {
	if err := os.MkdirAll(filepath.Join(root, tempDir), 0o700); err != nil {
		return nil, err
	}
	d := &Dir{root}
	if err := d.write(Marker, strings.NewReader("")); err != nil {
		return nil, err
	}
	if err := filetree.SyncDir(filepath.Dir(root)); err != nil {
		return nil, err
	}
	return OpenDir(root)
}

// OpenDir opens an existing store. The store must belong to this process's user, because the owner
// could not read or delete another user's files.
func OpenDir(root string) (*Dir, error) {
	info, err := os.Stat(filepath.Join(root, Marker))
	if err != nil {
		return nil, err
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && int(stat.Uid) != os.Geteuid() {
		return nil, fmt.Errorf("%s belongs to another user", root)
	}
	return &Dir{root}, nil
}

// RemoveIfEmpty removes a store to which nothing has been written since [CreateDir].
func (d *Dir) RemoveIfEmpty() error {
	const initialEntries = 2 // Marker and tempDir
	if entries, err := os.ReadDir(d.root); err != nil || len(entries) > initialEntries {
		return err
	}
	return os.RemoveAll(d.root)
}

func (d *Dir) path(key string) string { return filepath.Join(d.root, key) }

// explain distinguishes a missing object from a missing store.
func (d *Dir) explain(err error) error {
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, err := os.Stat(d.path(Marker)); err != nil {
		return Unavailable(err)
	}
	return ErrNotFound
}

// Put implements [Backend].
func (d *Dir) Put(ctx context.Context, key string, size int64, r io.Reader) error {
	if _, err := os.Stat(d.path(Marker)); err != nil {
		return Unavailable(err)
	}
	err := d.write(key, &sizedReader{ctx, r, size})
	if errors.Is(err, fs.ErrNotExist) { // Delete has just removed an empty parent directory
		return Unavailable(err)
	}
	return err
}

// A sizedReader reads exactly the given number of bytes, unless its context is cancelled.
type sizedReader struct {
	ctx  context.Context
	r    io.Reader
	left int64
}

func (s *sizedReader) Read(p []byte) (int, error) {
	if s.left <= 0 || s.ctx.Err() != nil {
		return 0, cmp.Or(context.Cause(s.ctx), io.EOF)
	}
	n, err := s.r.Read(p[:min(int64(len(p)), s.left)])
	if s.left -= int64(n); err == io.EOF && s.left > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// makeDirs creates a directory in the store, with its ancestors. It never recreates a root that has disappeared.
func (d *Dir) makeDirs(dir string) error {
	if dir == path.Dir(dir) {
		return nil
	}
	err := os.Mkdir(d.path(dir), 0o700)
	if errors.Is(err, fs.ErrNotExist) {
		if err = d.makeDirs(path.Dir(dir)); err == nil {
			err = os.Mkdir(d.path(dir), 0o700)
		}
	}
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}

func (d *Dir) write(key string, r io.Reader) error {
	_ = os.Mkdir(d.path(tempDir), 0o700) // a copy of the store may lack this directory
	err := filetree.WriteAtomically(d.path(tempDir), "", d.path(key), func(f *os.File) error {
		if _, err := io.Copy(f, r); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
		return d.makeDirs(path.Dir(key))
	})
	// Sync every ancestor, because a concurrent upload may have created it without syncing it yet.
	for dir := key; dir != "." && err == nil; {
		dir = path.Dir(dir)
		err = filetree.SyncDir(d.path(dir))
	}
	return err
}

// Overwrite replaces an object with data of the same size. It is not atomic, but most file systems
// need no free space for it.
func (d *Dir) Overwrite(key string, data []byte) error {
	f, err := os.OpenFile(d.path(key), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || info.Size() != int64(len(data)) {
		return cmp.Or(err, fmt.Errorf("%s has another size", key))
	}
	if _, err := f.Write(data); err != nil {
		return err
	}
	return f.Sync()
}

// Get implements [Backend].
func (d *Dir) Get(_ context.Context, key string, offset int64) (io.ReadCloser, error) {
	f, err := os.Open(d.path(key))
	if err != nil {
		return nil, d.explain(err)
	}
	if _, err := f.Seek(offset, io.SeekStart); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Size implements [Backend].
func (d *Dir) Size(_ context.Context, key string) (int64, error) {
	info, err := os.Stat(d.path(key))
	if err != nil {
		return 0, d.explain(err)
	}
	return info.Size(), nil
}

// List implements [Backend].
func (d *Dir) List(ctx context.Context, dir string, yield func(Object)) error {
	return fs.WalkDir(os.DirFS(d.root), cmp.Or(dir, "."), func(key string, e fs.DirEntry, err error) error {
		if key == tempDir {
			return fs.SkipDir
		}
		if err == nil && e.Type().IsRegular() {
			var info fs.FileInfo
			if info, err = e.Info(); err == nil {
				yield(Object{key, info.Size()})
			}
		}
		if err = d.explain(err); err == ErrNotFound {
			err = nil
		}
		return cmp.Or(err, context.Cause(ctx))
	})
}

// Delete implements [Backend]. It also removes the directories of a task that become empty.
func (d *Dir) Delete(_ context.Context, key string) error {
	if err := d.explain(os.Remove(d.path(key))); err != nil && err != ErrNotFound {
		return err
	}
	for dir := path.Dir(key); strings.Count(dir, "/") > 1 && syscall.Rmdir(d.path(dir)) == nil; {
		dir = path.Dir(dir)
	}
	return nil
}

// RemoveAbandoned deletes the temporary files of uploads that have not been written to since the
// given time.
func (d *Dir) RemoveAbandoned(since time.Time) {
	entries, _ := os.ReadDir(d.path(tempDir))
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.ModTime().Before(since) {
			_ = os.Remove(d.path(path.Join(tempDir, e.Name())))
		}
	}
}
