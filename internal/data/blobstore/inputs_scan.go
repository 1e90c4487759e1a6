package blobstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// This file converts local files to the manifests and blobs of a task's inputs. It reads and
// hashes the files; package ops uploads them.
//
//	s := InputScanner{}
//	err := s.Add(ctx, "src")
//	set, err := s.Finish()

// An InputSet is one input of a task: a single blob, or a manifest and its files.
type InputSet struct {
	Root       InputBlob
	IsManifest bool
	Manifest   blob.Manifest
	Files      []InputBlob // without duplicates
	Digest     blob.Ref    // see [blob.Manifest.Digest]
}

// An InputBlob is content that may have to be uploaded.
type InputBlob struct {
	Ref    blob.Ref
	Name   string // for error messages
	Source blob.Source
}

// An InputScanner builds a manifest from local paths. It hashes each file once, even across manifests.
// The zero value is ready to use.
type InputScanner struct {
	// Hashed, if not nil, is called with the number of bytes after each read.
	Hashed func(n int)

	// AllowsUnusable suppresses [ErrUnusable]. The manifest then has every link, but no special file.
	AllowsUnusable bool

	// Dir is the directory in which relative paths start. The default is the working directory.
	Dir string

	entries []blob.Entry
	sources map[blob.Ref]string            // local paths
	hashes  map[string]blob.Ref            // by local path
	added   map[[2]string]bool             // the groups and paths that have been added
	links   map[string]*filetree.HardLinks // by group

	symlinks []symlink          // the links whose targets [InputScanner.Finish] must check
	shared   map[blob.Name]bool // see [InputScanner.checkLinks]
}

// ErrUnusable means that a directory has an entry which works on this machine, but would not work on a worker.
var ErrUnusable = errors.New("the upload would be incomplete")

// A symlink is a symbolic link that works on this machine, and whose target is inside the scratch directory.
type symlink struct {
	local, target string
	group         string
	resolved      string // the target's path in the scratch directory
}

// InputDestination returns the path of an input in the scratch directory. A path below the current
// directory is kept. Any other path is reduced to its base name.
func InputDestination(local string) (string, error) {
	if filepath.IsLocal(local) {
		return path.Clean(local), nil
	}
	abs, err := filepath.Abs(local)
	if err == nil && abs == "/" {
		err = errors.New("the root directory cannot be an input")
	}
	return path.Base(abs), err
}

func transferDestination(local string) (string, error) {
	if _, err := InputDestination(local); err != nil {
		return "", err
	}
	return path.Clean(records.TransferPath(local)), nil
}

// Add adds a file or a directory. If the path itself is a symbolic link, Add follows it.
func (s *InputScanner) Add(ctx context.Context, local string) error {
	return s.add(ctx, ".", local, s.Destination)
}

// AddForElement is like [InputScanner.Add], for a path that only some elements of an array receive.
func (s *InputScanner) AddForElement(ctx context.Context, local string) error {
	return s.add(ctx, ElementGroup(local), local, s.Destination)
}

// AddTransferred is like [InputScanner.AddForElement], but places the copy at [records.TransferPath].
func (s *InputScanner) AddTransferred(ctx context.Context, local string) error {
	return s.add(ctx, ElementGroup(local), local, transferDestination)
}

func (s *InputScanner) add(ctx context.Context, group, local string, destination func(string) (string, error)) error {
	if s.added == nil {
		s.added, s.sources = map[[2]string]bool{}, map[blob.Ref]string{}
		s.links = map[string]*filetree.HardLinks{}
	}
	if s.added[[2]string{group, local}] {
		return nil
	}
	s.added[[2]string{group, local}] = true
	info, err := os.Stat(s.Resolve(local))
	if err != nil {
		return err
	}
	if !info.IsDir() && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is neither a regular file nor a directory", local)
	}
	name, err := destination(local)
	if err != nil {
		return err
	}
	if s.links[group] == nil {
		s.links[group] = new(filetree.HardLinks)
	}
	w := walk{s, group, new(ignoreRules)}
	if err := w.append(".", blob.Entry{Perm: 0o755}); err != nil {
		return err
	}
	keepsPath := name == path.Clean(local)
	for dir, rest := ".", name; name != "."; { // visits the parents
		if info.IsDir() && (keepsPath || dir == ".") {
			if err := w.rules.load(s.Resolve(dir), dir); err != nil {
				return err
			}
		}
		if info.IsDir() {
			w.rules.includeSubdirectories(dir) // a path that the user names is always uploaded
		}
		element, after, more := strings.Cut(rest, "/")
		if dir, rest = path.Join(dir, element), after; !more {
			break
		}
		if err := w.append(dir, blob.Entry{Perm: 0o755}); err != nil {
			return err
		}
	}
	return w.visit(ctx, s.Resolve(local), name, info)
}

// Resolve returns the path under which this process finds a local path.
func (s *InputScanner) Resolve(local string) string {
	if s.Dir == "" || filepath.IsAbs(local) {
		return local
	}
	return s.Dir + "/" + local // Cleaning the path would change the meaning of ".." after a link.
}

// Destination is like [InputDestination], for a path that is relative to s.Dir.
func (s *InputScanner) Destination(local string) (string, error) {
	if filepath.IsLocal(local) {
		return InputDestination(local)
	}
	return InputDestination(s.Resolve(local))
}

// Keep adds an entry of an earlier manifest, with its parents and its contents. The store must already have their blobs.
func (s *InputScanner) Keep(earlier blob.Manifest, name string) {
	find := func(name string) int {
		i, _ := slices.BinarySearchFunc(earlier, name, func(e blob.Entry, p string) int { return strings.Compare(string(e.Path), p) })
		return i
	}
	kept := slices.Clone(earlier[find(name+"/"):find(name+"0")]) // "0" follows "/".
	if name == "." {
		kept = slices.Clone(earlier)
	}
	for ; name != "."; name = path.Dir(name) {
		if i := find(name); i < len(earlier) && string(earlier[i].Path) == name {
			kept = append(kept, earlier[i])
		}
	}
	for _, e := range kept {
		e.HardLink = "" // The other name may have new content.
		s.entries = append(s.entries, e)
	}
}

// A walk adds entries to one top-level directory of the manifest, or to its root.
type walk struct {
	*InputScanner
	group string
	rules *ignoreRules
}

func (w walk) append(name string, e blob.Entry) error {
	if e.Path = blob.Name(path.Join(w.group, name)); e.Path == "." {
		return nil
	}
	if w.entries = append(w.entries, e); len(w.entries) > 2*blob.MaxEntries {
		return w.compact()
	}
	return nil
}

// compact merges duplicate entries and checks the limit.
func (s *InputScanner) compact() (err error) {
	if s.entries, err = blob.NewManifest(s.entries); err == nil && len(s.entries) > blob.MaxEntries {
		err = errTooMany
	}
	return err
}

var errTooMany = fmt.Errorf("the inputs have more than %d files and directories; list the unneeded ones in %s, or pack them into an archive", blob.MaxEntries, ignoreFile)

func (w walk) visit(ctx context.Context, local, name string, info fs.FileInfo) (err error) {
	e := blob.NewEntry(name, info)
	switch {
	case info.IsDir():
		return w.visitDir(ctx, local, name, e)
	case info.Mode().IsRegular():
		e.HardLink = blob.Name(w.links[w.group].Add(path.Join(w.group, name), info))
		e.Blob, err = w.hash(ctx, local)
	case info.Mode().Type() == fs.ModeSymlink:
		e.Link, err = w.link(local, name)
	case info.Mode().Type() == fs.ModeSocket: // It has no content, and tar skips it too.
		return nil
	default:
		return w.unusable("%s is not a regular file", local)
	}
	if err != nil {
		return err
	}
	return w.append(name, e)
}

// systemPath matches the directories of the operating system, which every worker has.
var systemPath = lazyregexp.New(`^/(usr|s?bin|lib\w*|etc|dev|proc)/`)

// link returns the target of a symbolic link.
func (w walk) link(local, name string) (blob.Name, error) {
	target, err := os.Readlink(local)
	if err != nil {
		return "", err
	}
	resolved := path.Join(path.Dir(name), target)
	switch _, statErr := os.Stat(local); {
	case statErr != nil || systemPath().MatchString(target):
	case path.IsAbs(target) || !filepath.IsLocal(resolved):
		err = w.unusable(brokenLinkFormat, local, target)
	default:
		w.symlinks = append(w.symlinks, symlink{local, target, w.group, resolved})
	}
	return blob.Name(target), err
}

func (w walk) visitDir(ctx context.Context, local, name string, e blob.Entry) error {
	children, err := os.ReadDir(local)
	if err == nil {
		err = w.rules.load(local, name)
	}
	if err == nil {
		err = w.append(name, e)
	}
	for _, child := range children {
		childName := path.Join(name, child.Name())
		if err != nil || w.rules.excludes(childName, child.IsDir()) {
			continue
		}
		var info fs.FileInfo
		if info, err = child.Info(); err == nil {
			err = w.visit(ctx, local+"/"+child.Name(), childName, info)
		}
	}
	return err
}

const brokenLinkFormat = "%s is a symbolic link to %s, which is not uploaded"

// checkLinks returns an error for a link whose target is in neither this manifest nor, for the files of
// array elements, the preceding manifest of shared files.
func (s *InputScanner) checkLinks() error {
	isLink := make(map[blob.Name]bool, len(s.entries)) // has every path
	for _, e := range s.entries {
		isLink[e.Path] = e.Link != ""
	}
	if s.links["."] != nil {
		s.shared = isLink
	}
	// A path that passes through another link counts as present, because that link is checked too.
	reaches := func(entries map[blob.Name]bool, name string) bool {
		_, found := entries[blob.Name(name)]
		for dir := path.Dir(name); dir != "." && !found; dir = path.Dir(dir) {
			found = entries[blob.Name(dir)]
		}
		return found || name == "."
	}
	for _, l := range s.symlinks {
		if !reaches(isLink, path.Join(l.group, l.resolved)) && !reaches(s.shared, l.resolved) {
			return s.unusable(brokenLinkFormat, l.local, l.target)
		}
	}
	return nil
}

func (s *InputScanner) unusable(format string, args ...any) error {
	if s.AllowsUnusable {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrUnusable, fmt.Sprintf(format, args...))
}

func (s *InputScanner) hash(ctx context.Context, local string) (blob.Ref, error) {
	ref, known := s.hashes[local]
	if !known {
		f, err := os.Open(local)
		if err != nil {
			return "", err
		}
		defer f.Close()
		if ref, err = blob.Hash(&blob.CountingReader{Context: ctx, Reader: f, Count: s.Hashed}); err != nil {
			return "", err
		}
		if s.hashes == nil {
			s.hashes = map[string]blob.Ref{}
		}
		s.hashes[local] = ref
	}
	s.sources[ref] = local
	return ref, nil
}

// Finish returns the manifest of the paths that have been added, and starts a new manifest.
func (s *InputScanner) Finish() (InputSet, error) {
	defer func() { s.entries, s.sources, s.added, s.links, s.symlinks = nil, nil, nil, nil, nil }()
	if err := s.compact(); err != nil {
		return InputSet{}, err
	}
	if err := s.checkLinks(); err != nil {
		return InputSet{}, err
	}
	data := blob.Manifest(s.entries).Encode()
	if len(data) > blob.MaxManifestBytes {
		return InputSet{}, errTooMany
	}
	set := InputSet{Root: InputBlob{blob.Sum(data), "the list of inputs", blob.Bytes(data)}, IsManifest: true}
	set.Manifest = s.entries
	set.Digest = set.Manifest.Digest()
	for _, e := range s.entries {
		if local, ok := s.sources[e.Blob]; ok {
			delete(s.sources, e.Blob)
			set.Files = append(set.Files, InputBlob{e.Blob, local, func() (io.ReadCloser, error) { return os.Open(local) }})
		}
	}
	return set, nil
}
