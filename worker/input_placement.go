package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/task"
)

// timestampGranularity is the resolution of the coarsest file system's timestamps.
const timestampGranularity = 2 * time.Second

// placedInputs records the state of the inputs in a scratch directory before the command started.
type placedInputs struct {
	root     *os.Root
	entries  []blob.Entry
	stats    []unix.Stat_t // by index; set only for regular files and directories
	warnings []task.Warning
	origins  []fileOrigin // by index; nil if nothing is inherited
	removed  []removal    // see [fileList]

	notInherited string // see [fileList]
}

// report adds the warnings about the inputs to a record. A finally step of version 2 fails instead of succeeding without
// the files that it inherits.
func (p *placedInputs) report(a *attempt, r *task.Attempt) {
	if p.notInherited != "" && a.spec.Version >= 2 && r.Outcome == task.OutcomeDone {
		r.Outcome, r.Error, r.Permanent = task.OutcomeFailed, "the command has run, but "+p.notInherited, true
		return
	}
	warning.Add(r, p.warnings...)
}

// placeInputs copies an attempt's input files into its scratch directory. It returns nil if there
// are none. Otherwise the caller must close the result's root, even after an error.
func (w *Worker) placeInputs(ctx context.Context, a *attempt, dir string) (p *placedInputs, err error) {
	if a.spec.Inputs == nil {
		return nil, nil
	}
	defer a.showTransfer("downloading inputs")()
	l, err := w.listInputs(ctx, a)
	if err != nil || len(l.entries)+len(l.removed)+len(l.warnings()) == 0 {
		return nil, err
	}
	p = &placedInputs{warnings: l.warnings(), removed: l.removed, entries: l.entries, stats: make([]unix.Stat_t, len(l.entries))}
	p.notInherited = l.notInherited
	if len(l.origins) > 0 {
		for _, e := range l.entries {
			p.origins = append(p.origins, l.origins[e.Path])
		}
	}
	if p.root, err = os.OpenRoot(dir); err != nil {
		return nil, err
	}
	err = p.create(ctx, a.runAs().Credential(), func(ctx context.Context, ref blob.Ref, to *os.File) error {
		return w.blobs.cache.Copy(ctx, w.blobs.Store(downloadPatience), l.keys[ref], to)
	})
	if err != nil {
		return p, err
	}
	return p, p.finishDirectories(a.runAs().Credential())
}

// create creates all entries. The directories stay private; see [placedInputs.finishDirectories].
func (p *placedInputs) create(ctx context.Context, user *syscall.Credential, download func(context.Context, blob.Ref, *os.File) error) error {
	type identity struct {
		name    blob.Name
		content blob.Ref
	}
	names := make(map[identity][]int) // the indexes of each regular file's entries
	unknownTime := time.Now().Add(-2 * timestampGranularity)
	for i, e := range p.entries {
		err := ctx.Err()
		switch name := string(e.Path); {
		case err != nil:
		case e.Blob != "":
			id := identity{cmp.Or(e.HardLink, e.Path), e.Blob}
			names[id] = append(names[id], i)
		case e.Link != "":
			err = cmp.Or(p.root.Symlink(string(e.Link), name), filetree.SetTime(p.root, name, e.ModTime()))
			if user != nil && err == nil {
				err = p.root.Lchown(name, int(user.Uid), int(user.Gid))
			}
		default:
			err = p.root.Mkdir(name, 0o700)
		}
		if err != nil {
			return err
		}
	}
	g, copying := errgroup.WithContext(ctx)
	g.SetLimit(blobstore.Concurrency)
	for id, indexes := range names {
		if copying.Err() != nil {
			break
		}
		g.Go(func() error {
			return p.createFile(indexes, user, unknownTime, func(f *os.File) error { return download(copying, id.content, f) })
		})
	}
	return cmp.Or(g.Wait(), ctx.Err())
}

// createFile creates one regular file under the names of the given entries.
func (p *placedInputs) createFile(indexes []int, user *syscall.Credential, unknownTime time.Time, fill func(*os.File) error) error {
	e := p.entries[indexes[0]]
	f, err := p.root.OpenFile(string(e.Path), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = fill(f)
	var unlinked []int // the file system may have no hard links
	for _, i := range indexes[1:] {
		if p.root.Link(string(e.Path), string(p.entries[i].Path)) != nil {
			unlinked = append(unlinked, i)
		}
	}
	var stat unix.Stat_t
	if err == nil {
		stat, err = p.setMetadata(f, e, user, cmp.Or(e.ModTime(), unknownTime))
	}
	if err = cmp.Or(err, f.Close()); err != nil {
		return fmt.Errorf("%s: %w", e.Path, err)
	}
	for _, i := range indexes {
		p.stats[i] = stat
	}
	if len(unlinked) > 0 {
		return p.createFile(unlinked, user, unknownTime, fill)
	}
	return nil
}

// setMetadata gives an open file or directory to the task's user, and returns its final state. The user can
// always read the entry, because the submitter could, even if only through the permissions of a group.
func (p *placedInputs) setMetadata(f *os.File, e blob.Entry, user *syscall.Credential, modified time.Time) (stat unix.Stat_t, err error) {
	mode := filetree.Permissions(e.Mode()) | 0o400
	if e.Mode().IsDir() {
		mode |= 0o100
	}
	err = cmp.Or(f.Chmod(mode), filetree.SetTime(p.root, string(e.Path), modified))
	if user != nil && err == nil {
		err = f.Chown(int(user.Uid), int(user.Gid))
	}
	if err == nil {
		err = unix.Fstat(int(f.Fd()), &stat)
	}
	return stat, err
}

// finishDirectories sets the directories' metadata, after their contents have been written.
func (p *placedInputs) finishDirectories(user *syscall.Credential) error {
	for i, e := range slices.Backward(p.entries) {
		if !e.Mode().IsDir() {
			continue
		}
		f, err := p.root.OpenFile(string(e.Path), os.O_RDONLY|syscall.O_DIRECTORY, 0)
		if err != nil {
			return err
		}
		p.stats[i], err = p.setMetadata(f, e, user, e.ModTime())
		if err = cmp.Or(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// removeUnchanged removes the inputs that the command has not changed, so that they are not kept as
// the task's files. A directory that is not empty stays, with the metadata that the command left.
// It returns the inherited inputs among them and all removals, or nil if the task has inherited nothing.
func (p *placedInputs) removeUnchanged() (passed []passedFile) {
	if len(p.origins) > 0 {
		passed = []passedFile{}
	}
	for _, r := range p.removed {
		passed = append(passed, r.encode())
	}
	// All checks come first, because a removal changes the file's directory and its other hard links.
	unchanged := make([]bool, len(p.entries))
	dirs := make(map[string]fs.FileInfo)
	for i, e := range p.entries {
		name := string(e.Path)
		isInherited := len(p.origins) > 0 && p.origins[i].Task != ""
		info, err := fs.FileInfo(nil), fs.ErrNotExist // if the command has removed the parent, or replaced it with a link
		if parent := path.Dir(name); parent == "." || dirs[parent] != nil {
			info, err = p.root.Lstat(name)
		}
		if isInherited && errors.Is(err, fs.ErrNotExist) {
			passed = append(passed, removal{e.Path, p.origins[i].Task}.encode())
		}
		if err != nil || info.Mode().Type() != e.Mode().Type() {
			continue
		}
		unchanged[i] = p.isUnchanged(e, &p.stats[i])
		if unchanged[i] && isInherited {
			passed = append(passed, passedFile{Entry: e, Origin: p.origins[i]})
		}
		if info.IsDir() {
			dirs[name] = info
			p.chmodDir(name, 0o700)
		}
	}
	for i, e := range slices.Backward(p.entries) {
		name := string(e.Path)
		removed := unchanged[i] && p.root.Remove(name) == nil
		if info := dirs[name]; info != nil && !removed {
			_ = filetree.SetTime(p.root, name, info.ModTime())
			p.chmodDir(name, info.Mode())
		}
	}
	return passed
}

// chmodDir changes a directory's mode if possible. It never affects a file that has replaced the directory.
func (p *placedInputs) chmodDir(name string, mode fs.FileMode) {
	if f, err := p.root.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY, 0); err == nil {
		_ = f.Chmod(mode)
		_ = f.Close()
	}
}

func (p *placedInputs) isUnchanged(e blob.Entry, before *unix.Stat_t) bool {
	if e.Link != "" {
		target, _ := p.root.Readlink(string(e.Path))
		return target == string(e.Link)
	}
	f, err := p.root.OpenFile(string(e.Path), os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	var now unix.Stat_t
	switch {
	case unix.Fstat(int(f.Fd()), &now) != nil || now.Mode != before.Mode:
		return false
	case e.Mode().IsDir():
		return true
	case now.Ino != before.Ino || now.Nlink != before.Nlink || now.Size != before.Size:
		return false
	case now.Mtim != before.Mtim || now.Ctim != before.Ctim:
		return false
	case time.Unix(now.Ctim.Unix()).Sub(time.Unix(now.Mtim.Unix())).Abs() >= timestampGranularity:
		return true
	}
	ref, err := blob.Hash(f) // the input is so recent that a write may have left both times unchanged
	return err == nil && ref == e.Blob
}
