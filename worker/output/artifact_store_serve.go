package output

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/account"
)

// maxFiles is the maximum number of files and directories stored per attempt.
const maxFiles = 100_000

// filesStream is the name suffix of the directory that holds an attempt's files.
const filesStream = "files"

// KeepFiles moves the files that an attempt left in dir into the store, and removes dir. It returns
// the number of files stored, including symlinks, or 0 after an error. If the store is on another
// file system, the files are copied; cancelling ctx aborts the copy and returns the cause. Files
// that cannot fit in the quota or on the disk are an error.
func (s *Store) KeepFiles(ctx context.Context, a Attempt, dir string) (files int, err error) {
	if syscall.Rmdir(dir) == nil {
		return 0, nil // the common case: dir was empty
	}
	if info, err := os.Lstat(dir); err != nil || !info.IsDir() { // the command removed or replaced its directory
		return 0, RemoveTree(dir)
	}
	files, bytes, err := measure(dir)
	if err != nil || files == 0 {
		return 0, errors.Join(err, RemoveTree(dir))
	}
	if err := s.admit(dir, filetree.DiskAmount{Bytes: bytes, Inodes: int64(files) + 1}); err != nil {
		return 0, errors.Join(err, RemoveTree(dir))
	}
	to := s.Path(a, filesStream)
	_ = os.Chmod(dir, 0o700) // renaming a directory requires write permission
	if err := errors.Join(RemoveTree(to), move(ctx, dir, to)); err != nil {
		return 0, errors.Join(err, RemoveTree(dir))
	}
	now := time.Now()
	_ = os.Chtimes(to, now, now) // pruning uses this time, so age is counted from the attempt's end
	s.sizes.Store(filepath.Base(to), bytes)
	s.grown.Add(bytes)
	return files, nil
}

// measure returns the number of files in a directory tree and their disk usage. If the tree has only
// directories, it counts those.
func measure(dir string) (files int, bytes int64, err error) {
	root, err := os.OpenRoot(dir) // another command of the same user may still swap in symlinks
	if err != nil {
		return 0, 0, ignoreDenied(err)
	}
	defer root.Close()
	entries, dirs := 0, 0
	err = filetree.Walk(root, func(name string, e fs.DirEntry, err error) error {
		if err != nil {
			return ignoreDenied(err)
		}
		if entries++; entries > maxFiles {
			return fmt.Errorf("more than %d files", maxFiles)
		}
		bytes += block
		if isKept(e.Type()) && !e.IsDir() {
			files++
		} else if e.IsDir() && name != "." {
			dirs++
		}
		if info, err := e.Info(); err == nil && e.Type().IsRegular() {
			bytes += info.Size()
		}
		return nil
	})
	return cmp.Or(files, dirs), bytes, err
}

// ignoreDenied returns nil for permission errors, so that a walk skips unreadable entries.
func ignoreDenied(err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}

// isKept reports whether files of type t are stored. Sockets, pipes and devices are not.
func isKept(t fs.FileMode) bool { return t.IsRegular() || t.IsDir() || t == fs.ModeSymlink }

// sizeOfFiles returns the disk usage of an attempt's ".files" directory, and caches it.
func (s *Store) sizeOfFiles(name string) int64 {
	if bytes, ok := s.sizes.Load(name); ok {
		return bytes.(int64)
	}
	_, bytes, _ := measure(filepath.Join(s.cfg.Dir, name)) // stored by an earlier worker
	s.sizes.Store(name, bytes)
	return bytes
}

// remove removes an output file or a ".files" directory.
func (s *Store) remove(name string) error {
	if ext := filepath.Ext(name); ext != "."+filesStream && ext != "."+partStream {
		return s.dir.Load().Remove(name)
	}
	s.sizes.Delete(name)
	return RemoveTree(filepath.Join(s.cfg.Dir, name))
}

// tarOptions selects the form of an archive.
type tarOptions struct {
	list     bool  // write only the headers
	metadata bool  // include hard links, sticky bits and fractions of seconds
	skip     int64 // the number of bytes to omit from the start; file content in that part is not read
}

// writeTar writes the files in root as a tar archive. The archive is deterministic. Symlinks are not
// followed, and files that the attempt's user could not read are omitted.
func writeTar(w io.Writer, root *os.Root, how tarOptions) error {
	var links filetree.HardLinks
	rest := &skipWriter{w: w, skip: how.skip}
	archive := tar.NewWriter(rest)
	top, err := root.Stat(".")
	if err != nil {
		return err
	}
	err = filetree.Walk(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil || path == "." || !isKept(e.Type()) {
			return ignoreDenied(err)
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		var f *os.File
		if e.Type().IsRegular() {
			if f, info, err = openRegular(root, top, path); err != nil {
				return ignoreDenied(err)
			}
			defer f.Close()
		}
		mode, modified, link := info.Mode(), info.ModTime(), links.Add(path, info)
		if !how.metadata {
			mode, modified, link = mode&^fs.ModeSticky, modified.Truncate(time.Second), ""
		}
		if mode.Type() == fs.ModeSymlink {
			if link, err = root.Readlink(path); err != nil {
				return err
			}
		}
		h := filetree.TarHeader(path, mode, info.Size(), modified, link)
		if how.list && h.Size > 0 {
			h.PAXRecords[task.SizeRecord], h.Size = fmt.Sprint(h.Size), 0
		}
		if err := archive.WriteHeader(h); err != nil || h.Size == 0 {
			return err
		}
		if unread := min(rest.skip, h.Size); unread > 0 {
			if _, err := f.Seek(unread, io.SeekStart); err != nil {
				return err
			}
			// Write zeros in place of the skipped content. skipWriter discards them.
			if _, err := io.CopyN(archive, zeros{}, unread); err != nil {
				return err
			}
		}
		_, err = io.Copy(archive, f)
		return err
	})
	if err != nil {
		return err // an incomplete archive must not get an end marker
	}
	return archive.Close()
}

// openRegular opens a file that was listed as a regular file. If a command has since replaced it
// with something else, such as a pipe, the error is fs.ErrPermission.
// It also refuses a file that the owner of the top directory may not read.
func openRegular(root *os.Root, top fs.FileInfo, path string) (f *os.File, info fs.FileInfo, err error) {
	if f, err = root.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0); err != nil {
		return nil, nil, err
	}
	if info, err = f.Stat(); err == nil && (!info.Mode().IsRegular() || !account.MayRead(top, info)) {
		err = fs.ErrPermission
	}
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return f, info, nil
}

// getFiles serves a tar archive of the files that an attempt left in its directory. With the query
// "list=1", the content is omitted and each file's size is in a PAX record; see [task.SizeRecord].
// Files are available only after the attempt has finished.
func (s *Store) getFiles(rw http.ResponseWriter, r *http.Request) {
	id, err := ParseTask(r.PathValue("task"))
	number, numberErr := strconv.Atoi(r.PathValue("attempt"))
	if err != nil || numberErr != nil || number < 1 {
		http.Error(rw, "want /files/<task>/<attempt>", http.StatusBadRequest)
		return
	}
	a, ok := s.served(id, number)
	if !ok {
		http.Error(rw, "no such files here", http.StatusNotFound)
		return
	}
	var root *os.Root
	err = s.find(func(dir *os.Root) (err error) {
		root, err = dir.OpenRoot(a.file(filesStream))
		return err
	})
	if err != nil {
		http.Error(rw, "no such files here", http.StatusNotFound)
		return
	}
	defer root.Close()
	rw.Header().Set("Content-Type", "application/x-tar")
	query := r.URL.Query()
	how := tarOptions{list: query.Get("list") == "1", metadata: query.Get("metadata") == "1", skip: rangeStart(r)}
	if how.metadata {
		rw.Header().Set(filetree.FormatHeader, "metadata")
	}
	if how.skip > 0 {
		rw.WriteHeader(http.StatusPartialContent)
		_ = http.NewResponseController(rw).Flush() // send the header now, because skipping can be slow
	}
	done := s.readers.begin(a.file(filesStream))
	err = writeTar(rw, root, how)
	done(err == nil, time.Now())
	if err != nil && r.Context().Err() == nil {
		s.cfg.Log.Warn().Str("task", wholeTask(id)).Err(err).Msg("cannot serve files")
		panic(http.ErrAbortHandler) // abort, so that the client does not mistake the response for complete
	}
}

// skipWriter discards as many leading bytes as its skip field specifies, and passes the remaining
// bytes to w.
type skipWriter struct {
	w    io.Writer
	skip int64
}

func (r *skipWriter) Write(b []byte) (int, error) {
	skip := min(r.skip, int64(len(b)))
	r.skip -= skip
	if _, err := r.w.Write(b[skip:]); err != nil {
		return 0, err
	}
	return len(b), nil
}

// zeros is an endless reader of zero bytes.
type zeros struct{}

func (zeros) Read(b []byte) (int, error) {
	clear(b)
	return len(b), nil
}
