package output

import (
	"archive/tar"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/task"
)

// A File is an artifact that a command left in its scratch directory.
type File struct {
	Path     string // slash-separated, relative to the scratch directory
	Size     int64
	Mode     fs.FileMode // permissions and type: regular file, directory or symbolic link
	Modified time.Time
	Link     string // target of a symbolic link
}

// An ArchiveError reports that an archive of files could not be read completely.
type ArchiveError struct{ Err error }

func (e *ArchiveError) Error() string { return "submit: files: " + e.Err.Error() }

func (e *ArchiveError) Unwrap() error { return e.Err }

// ReadFiles calls the "read" callback for each file in a tar archive that was fetched from
// [FilesPath]. An error from the callback is returned unchanged.
func ReadFiles(from io.Reader, read func(File, io.Reader) error) error {
	archive := tar.NewReader(from)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return &ArchiveError{err}
		}
		if err := read(newFile(header), archive); err != nil {
			return err
		}
	}
}

func newFile(h *tar.Header) File {
	f := File{
		Path: strings.TrimSuffix(h.Name, "/"), Size: h.Size, Mode: h.FileInfo().Mode(), Modified: h.ModTime, Link: h.Linkname,
	}
	if n, err := strconv.ParseInt(h.PAXRecords[task.SizeRecord], 10, 64); err == nil {
		f.Size = n
	}
	return f
}

// SaveFiles writes files into dir, and preserves permissions and modification times. It creates dir
// if necessary and never writes outside it. The "list" function iterates over the files without
// their contents, and the "read" function iterates over them with their contents. If overwrite is
// false and any of the files exists, nothing is written and the error wraps [fs.ErrExist].
//
// The "saved" callback is called for each file and symbolic link. A link that points outside dir is
// skipped, and the callback's "why" argument holds the reason.
func SaveFiles(dir string, overwrite bool, list func(func(File) error) error, read func(func(File, io.Reader) error) error, saved func(f File, why error)) error {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	if !overwrite {
		err := list(func(f File) error {
			if _, err := root.Lstat(f.Path); err != nil {
				return nil
			}
			if there, err := root.Stat(f.Path); f.Mode.IsDir() && err == nil && there.IsDir() {
				return nil // an existing directory is reused
			}
			return &fs.PathError{Op: "save", Path: filepath.Join(dir, f.Path), Err: fs.ErrExist}
		})
		if err != nil {
			return err
		}
	}
	s := saver{root: root, overwrite: overwrite}
	err = read(func(f File, data io.Reader) error {
		err := s.save(f, data)
		if f.Mode.IsDir() && err == nil {
			return nil
		}
		if err == nil || errors.Is(err, errLinkEscapes) {
			saved(f, err)
			return nil
		}
		return err
	})
	return errors.Join(err, s.finish())
}

// errLinkEscapes reports that a symbolic link points outside the destination directory.
var errLinkEscapes = errors.New("the link points outside the directory")

// A saver writes files into a directory. File names and link targets come from another machine and
// are untrusted.
type saver struct {
	root        *os.Root // confines all operations to the directory
	overwrite   bool
	createdDirs []File // created directories, whose permissions are set last
}

func (s *saver) save(f File, data io.Reader) error {
	if !filepath.IsLocal(f.Path) {
		return fmt.Errorf("submit: the file name %q points outside the directory", f.Path)
	}
	switch {
	case f.Mode.IsDir():
		return s.saveDir(f)
	case f.Mode.IsRegular():
		return s.saveFile(f, data)
	case f.Mode.Type() == fs.ModeSymlink:
		return s.saveLink(f)
	}
	return nil // workers send no other file types
}

func (s *saver) saveDir(f File) error {
	err := s.root.Mkdir(f.Path, 0o700)
	if err == nil {
		s.createdDirs = append(s.createdDirs, f)
		return nil
	}
	if info, statErr := s.root.Stat(f.Path); statErr == nil && info.IsDir() {
		return nil // an existing directory keeps its permissions
	}
	return err
}

// saveFile writes to a temporary file first, so that a killed process leaves no partial file under
// the final name. The temporary name is random, because several processes may share the directory.
func (s *saver) saveFile(f File, data io.Reader) error {
	name := path.Join(path.Dir(f.Path), ".mw-files-"+rand.Text()[:12])
	to, err := s.root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, data)
	err = errors.Join(err, to.Chmod(f.Mode.Perm()), to.Close())
	if err == nil {
		err = s.root.Chtimes(name, f.Modified, f.Modified)
	}
	if err == nil && !s.overwrite {
		if _, statErr := s.root.Lstat(f.Path); statErr == nil {
			err = &fs.PathError{Op: "save", Path: f.Path, Err: fs.ErrExist}
		}
	}
	if err == nil {
		err = s.root.Rename(name, f.Path)
	}
	if err != nil {
		_ = s.root.Remove(name)
	}
	return err
}

// saveLink creates a symbolic link if its target is inside the directory. The check is lexical, so
// saveLink also rejects a link whose own path passes through another link.
func (s *saver) saveLink(f File) error {
	parent := path.Dir(f.Path)
	if path.IsAbs(f.Link) || path.Clean(f.Link) != strings.TrimSuffix(f.Link, "/") || !filepath.IsLocal(path.Join(parent, f.Link)) {
		return errLinkEscapes
	}
	for dir := parent; dir != "."; dir = path.Dir(dir) {
		if info, err := s.root.Lstat(dir); err != nil || !info.IsDir() {
			return errLinkEscapes
		}
	}
	if s.overwrite {
		_ = s.root.Remove(f.Path)
	}
	return s.root.Symlink(f.Link, f.Path)
}

// finish sets the permissions and times of the created directories. It runs last, because the
// permissions may forbid writing.
func (s *saver) finish() (err error) {
	for _, f := range slices.Backward(s.createdDirs) {
		err = errors.Join(err, s.root.Chmod(f.Path, f.Mode.Perm()), s.root.Chtimes(f.Path, f.Modified, f.Modified))
	}
	return err
}
