package submit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/output"
	"github.com/mwqueue/mw/task"
)

// A fileTree merges the listings of array elements, and finds the paths at which they conflict.
type fileTree struct {
	files     []File // the first file at each path, in the order of the listings
	origins   map[string]fileOrigin
	conflicts map[string]bool
	first     string // describes the first conflict
}

// A fileOrigin identifies the first element that has a path, and the content at that path.
type fileOrigin struct {
	number  int
	content fileContent
}

// A fileContent is equal for files that can replace each other.
type fileContent struct {
	kind fs.FileMode
	blob blob.Ref
	link string
}

func newFileTree() *fileTree {
	return &fileTree{origins: make(map[string]fileOrigin), conflicts: make(map[string]bool)}
}

// add records a file of the element with the given number. The ref is empty if the content is unknown.
func (t *fileTree) add(number int, f File, ref blob.Ref) {
	if ref == "" && f.Mode.IsRegular() {
		ref = blob.Ref(strconv.Itoa(number)) // unknown content differs from any other
	}
	content := fileContent{f.Mode.Type(), ref, f.Link}
	switch other, exists := t.origins[f.Path]; {
	case !exists:
		t.origins[f.Path], t.files = fileOrigin{number, content}, append(t.files, f)
	case other.content != content:
		if len(t.conflicts) == 0 {
			t.first = fmt.Sprintf("the elements %d and %d have different files named %q", other.number, number, f.Path)
		}
		t.conflicts[f.Path] = true
	}
}

// omits reports whether a path or one of its parent directories has a conflict.
func (t *fileTree) omits(name string) bool {
	for ; len(t.conflicts) > 0 && name != "." && name != "/"; name = path.Dir(name) {
		if t.conflicts[name] {
			return true
		}
	}
	return false
}

// pass calls the read function with a file, unless the tree omits the file.
func (t *fileTree) pass(f File, content io.Reader, read func(File, io.Reader) error) error {
	if t.omits(f.Path) {
		return nil
	}
	if t.conflicts[f.HardLink] { // That name would link the different files of several elements to each other.
		f.HardLink = ""
	}
	return read(f, content)
}

// err describes the conflicts, or returns nil if there are none.
func (t *fileTree) err() error {
	switch n := len(t.conflicts); n {
	case 0:
		return nil
	case 1:
		return fmt.Errorf("%s: %w", t.first, ErrFilesConflict)
	default:
		return fmt.Errorf("%s, which is the first of %d conflicts: %w", t.first, n, ErrFilesConflict)
	}
}

// readFileTree passes the files of the elements to the read function as one tree. After the last file, it returns
// any conflict together with the given error about missing files.
func (a *Array) readFileTree(ctx context.Context, all []elementFiles, incomplete error, perElement, contents bool, read func(File, io.Reader) error) error {
	var err error
	if perElement {
		err = a.readPerElement(ctx, all, contents, read)
	} else {
		err = a.readMerged(ctx, all, contents, read)
	}
	switch {
	case err == nil:
		return incomplete
	case incomplete != nil && errors.Is(err, ErrFilesConflict):
		return fmt.Errorf("%w; %w", err, incomplete)
	}
	return err
}

// readPerElement passes each element's files in a directory that is named after the element's number.
func (a *Array) readPerElement(ctx context.Context, all []elementFiles, contents bool, read func(File, io.Reader) error) error {
	for _, e := range all {
		dir := strconv.Itoa(a.Spec.Array.Number(e.Position))
		if err := read(File{Path: dir, Mode: fs.ModeDir | 0o755, Modified: e.Ended.Truncate(time.Second)}, strings.NewReader("")); err != nil {
			return err
		}
		err := a.readElement(ctx, e, contents, func(f File, content io.Reader) error {
			f.Path = dir + "/" + f.Path
			if f.HardLink != "" {
				f.HardLink = dir + "/" + f.HardLink
			}
			return read(f, content)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// readMerged passes each path once. It lists all elements first, because a later element can conflict with any file.
func (a *Array) readMerged(ctx context.Context, all []elementFiles, contents bool, read func(File, io.Reader) error) error {
	tree, err := a.listFileTree(ctx, all)
	if err != nil {
		return err
	}
	if !contents {
		for _, f := range tree.files {
			if err := tree.pass(f, strings.NewReader(""), read); err != nil {
				return err
			}
		}
		return tree.err()
	}
	for _, e := range all {
		number := a.Spec.Array.Number(e.Position)
		err := a.readElement(ctx, e, true, func(f File, content io.Reader) error {
			if origin, isListed := tree.origins[f.Path]; isListed && origin.number != number {
				return nil
			}
			return tree.pass(f, content, read)
		})
		if err != nil {
			return err
		}
	}
	return tree.err()
}

func (a *Array) listFileTree(ctx context.Context, all []elementFiles) (*fileTree, error) {
	tree := newFileTree()
	for _, e := range all {
		number := a.Spec.Array.Number(e.Position)
		for _, entry := range e.manifest {
			tree.add(number, fileOf(entry), entry.Blob)
		}
		if e.manifest != nil {
			continue
		}
		err := a.readElement(ctx, e, false, func(f File, _ io.Reader) error {
			tree.add(number, f, "")
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return tree, nil
}

// readElement reads an element's files from the store, or else from its worker.
func (a *Array) readElement(ctx context.Context, e elementFiles, contents bool, read func(File, io.Reader) error) error {
	if e.manifest != nil {
		return a.c.readStoredFiles(ctx, e.Artifacts, e.manifest, read)
	}
	query := output.OnlyList
	if contents {
		query = ""
	}
	id := e.run + task.ID("."+strconv.Itoa(e.Position)) // Workers address an element by its position.
	name := task.ID(e.run.Short() + "." + strconv.Itoa(a.Spec.Array.Number(e.Position)))
	return a.c.Handle(id).filesFromWorker(ctx, name, Result{Attempts: e.Number, Ended: e.Ended, Last: e.Attempt}, query, read)
}
