package output

import (
	"archive/tar"
	"cmp"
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

	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/task"
)

// A File is an artifact that a command left in its scratch directory.
type File struct {
	Path     string // slash-separated, relative to the scratch directory
	Size     int64
	Mode     fs.FileMode // permissions and type: regular file, directory or symbolic link
	Modified time.Time
	Link     string // target of a symbolic link

	// HardLink is set for all but one of the names of a regular file, and holds the remaining name. Every
	// name still comes with the file's size and content.
	HardLink string
}

// An ArchiveError reports that an archive of files could not be read completely.
type ArchiveError struct{ Err error }

func (e *ArchiveError) Error() string { return "submit: files: " + e.Err.Error() }

func (e *ArchiveError) Unwrap() error { return e.Err }

// ReadFiles calls the "read" callback for each file in a tar archive that was fetched from
// [FilesPath]. An error from the callback is returned unchanged.
func ReadFiles(from io.Reader, read func(File, io.Reader) error) error {
	archive := tar.NewReader(unterminated{from})
	for {
		header, err := archive.Next()
		if err == io.EOF { // a broken connection can cause an error that wraps io.EOF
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

// unterminated reports the end of its reader as an error. A [tar.Reader] stops at the archive's end marker,
// but would also accept an archive that was cut off between two files.
type unterminated struct{ io.Reader }

func (u unterminated) Read(p []byte) (int, error) {
	n, err := u.Reader.Read(p)
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

func newFile(h *tar.Header) File {
	f := File{
		Path: strings.TrimSuffix(h.Name, "/"), Size: h.Size, Mode: h.FileInfo().Mode(), Modified: h.ModTime, Link: h.Linkname,
		HardLink: filetree.HardLinkOf(h),
	}
	if n, err := strconv.ParseInt(h.PAXRecords[task.SizeRecord], 10, 64); err == nil {
		f.Size = n
	}
	return f
}

// SaveFiles writes files into dir, and preserves permissions, modification times and hard links. It creates dir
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
	s := saver{root: root, overwrite: overwrite, saved: saved, written: make(map[string]string)}
	err = read(s.save)
	return errors.Join(err, s.finish())
}

// errLinkEscapes reports that a symbolic link points outside the destination directory.
var errLinkEscapes = errors.New("the link points outside the directory")

// A saver writes files into a directory. File names and link targets come from another machine and
// are untrusted.
type saver struct {
	root      *os.Root // confines all operations to the directory
	overwrite bool
	saved     func(f File, why error)

	written     map[string]string // the path of each saved regular file, by the name that its hard links share
	lateLinks   []File            // symbolic links that can be checked only when the other entries exist
	createdDirs []File
	reusedDirs  []File
}

func (s *saver) save(f File, data io.Reader) error {
	if !filepath.IsLocal(f.Path) {
		return fmt.Errorf("submit: the file name %q points outside the directory", f.Path)
	}
	f.Path = path.Clean(f.Path) // In "link/../name", the parent would not be the directory that is checked.
	switch {
	case f.Mode.IsDir():
		return s.saveDir(f)
	case f.Mode.IsRegular():
		return s.report(f, s.saveFile(f, data))
	case f.Mode.Type() != fs.ModeSymlink:
		return nil // workers send no other file types
	case !s.looksLocal(f):
		return s.report(f, errLinkEscapes)
	}
	// No link may be checked against an entry that is about to be replaced. A file stays until its link is accepted.
	if there, err := s.root.Lstat(f.Path); s.overwrite && err == nil && !there.Mode().IsRegular() {
		_ = s.root.Remove(f.Path)
	}
	if detour(f.Link) != "" {
		s.lateLinks = append(s.lateLinks, f)
		return nil
	}
	return s.report(f, s.saveLink(f))
}

// report passes a saved or skipped file to the callback. It returns any other error.
func (s *saver) report(f File, err error) error {
	if err != nil && !errors.Is(err, errLinkEscapes) {
		return err
	}
	s.saved(f, err)
	return nil
}

func (s *saver) saveDir(f File) error {
	info, err := s.root.Stat(f.Path)
	if err == nil && info.IsDir() {
		s.reusedDirs = append(s.reusedDirs, f)
		return nil
	}
	if err == nil && s.overwrite {
		_ = s.root.Remove(f.Path)
	}
	if err = s.root.Mkdir(f.Path, 0o700); err == nil {
		s.createdDirs = append(s.createdDirs, f)
	} else if info, statErr := s.root.Stat(f.Path); statErr == nil && info.IsDir() {
		return nil // another process has created it
	} else if target, linkErr := s.root.Readlink(f.Path); linkErr == nil {
		return fmt.Errorf("%w: downloads do not follow the link to %q; choose another directory", err, target)
	}
	return err
}

// saveFile writes to a temporary file first, so that a killed process leaves no partial file under
// the final name. The temporary name is random, because several processes may share the directory.
func (s *saver) saveFile(f File, data io.Reader) (err error) {
	name := path.Join(path.Dir(f.Path), ".mw-files-"+rand.Text()[:12])
	shared := cmp.Or(f.HardLink, f.Path)
	if !s.linkTo(s.written[shared], f, name) {
		err = s.writeFile(name, f, data)
	}
	if there, statErr := s.root.Lstat(f.Path); err == nil && statErr == nil {
		if !s.overwrite {
			err = &fs.PathError{Op: "save", Path: f.Path, Err: fs.ErrExist}
		} else if there.IsDir() {
			err = s.root.Remove(f.Path) // fails unless the directory is empty
		}
	}
	if err == nil {
		err = s.root.Rename(name, f.Path)
	}
	if err != nil {
		_ = s.root.Remove(name)
		return err
	}
	s.written[shared] = f.Path
	return nil
}

// linkTo tries to provide f under the given name as a hard link to a saved file, and reports whether it did.
func (s *saver) linkTo(existing string, f File, name string) bool {
	if existing == "" || existing == f.Path {
		return false
	}
	info, err := s.root.Lstat(existing)
	return err == nil && info.Mode().IsRegular() && info.Size() == f.Size && s.root.Link(existing, name) == nil
}

func (s *saver) writeFile(name string, f File, data io.Reader) error {
	to, err := s.root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, data)
	if err = errors.Join(err, to.Chmod(f.Mode.Perm()), to.Close()); err != nil {
		return err
	}
	return filetree.SetTime(s.root, name, f.Modified)
}

// looksLocal reports whether a symbolic link's target is inside the directory. The check is lexical, so
// looksLocal also rejects a link whose own path passes through another link. See also [detour].
func (s *saver) looksLocal(f File) bool {
	parent := path.Dir(f.Path)
	for dir := parent; dir != "."; dir = path.Dir(dir) {
		if info, err := s.root.Lstat(dir); err != nil || !info.IsDir() {
			return false
		}
	}
	return f.Link != "" && !path.IsAbs(f.Link) && filepath.IsLocal(path.Join(parent, f.Link))
}

// detour returns a link's target up to the last ".." that comes after a name, such as "a/.." for "a/../b".
// Where that part leads depends on whether the name is a link. The result is "" for all other targets.
func detour(target string) string {
	elements := strings.Split(target, "/")
	end, named := 0, false
	for i, element := range elements {
		if element == ".." && named {
			end = i + 1
		}
		named = named || element != "" && element != "." && element != ".."
	}
	return strings.Join(elements[:end], "/")
}

func (s *saver) saveLink(f File) error {
	if part := detour(f.Link); part != "" {
		if _, err := s.root.Stat(path.Dir(f.Path) + "/" + part + "/."); err != nil {
			return errLinkEscapes
		}
	}
	if there, err := s.root.Lstat(f.Path); s.overwrite && err == nil && there.Mode().IsRegular() {
		_ = s.root.Remove(f.Path)
	}
	if err := s.root.Symlink(f.Link, f.Path); err != nil {
		return err
	}
	_ = filetree.SetTime(s.root, f.Path, f.Modified) // some file systems have no times for links
	return nil
}

// finish creates the remaining links, and then sets the directories' metadata, which may forbid writing.
// A directory that existed before keeps its permissions.
func (s *saver) finish() (err error) {
	for _, f := range s.lateLinks {
		err = errors.Join(err, s.report(f, s.saveLink(f)))
	}
	if s.overwrite {
		for _, f := range s.reusedDirs {
			_ = filetree.SetTime(s.root, f.Path, f.Modified) // the directory may belong to another user
		}
	}
	for _, f := range slices.Backward(s.createdDirs) {
		err = errors.Join(err, filetree.Restore(s.root, f.Path, f.Mode, f.Modified))
	}
	return err
}
