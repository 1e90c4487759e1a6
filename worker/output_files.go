package worker

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/internal/sys/filetree"
)

// keepOutputs removes everything from a scratch directory that no pattern selects. A directory is selected with all its
// contents, and a symbolic link with its target. If a pattern matches nothing, keepOutputs returns an error and removes
// nothing.
func keepOutputs(dir string, patterns []string) error {
	info, err := os.Lstat(dir)
	if err != nil || !info.IsDir() {
		if len(patterns) == 0 {
			return nil
		}
		return errors.New("the command has removed its scratch directory")
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	matches, err := findOutputs(root, patterns)
	if err != nil {
		return err
	}
	_, err = removeOthers(root, ".", matches)
	return err
}

// hasOutputs reports whether any pattern matches a path in a scratch directory.
func hasOutputs(dir string, patterns []string) bool {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return false
	}
	defer root.Close()
	matches, _ := findOutputs(root, patterns) // An unused pattern is no error here.
	return len(matches) > 0
}

// findOutputs returns the paths that match a pattern, and the targets of their links. A dangling link is no match.
func findOutputs(root *os.Root, patterns []string) (matches map[string]bool, err error) {
	if len(patterns) == 0 {
		return nil, nil
	}
	globs, isUsed := make([]notation.Glob, len(patterns)), make([]bool, len(patterns))
	for i, pattern := range patterns {
		if globs[i], err = notation.ParseGlob(pattern); err != nil {
			return nil, err
		}
	}
	matches = make(map[string]bool)
	links := make(map[string]bool)
	err = filetree.Walk(root, func(name string, e fs.DirEntry, err error) error {
		if err != nil && !errors.Is(err, fs.ErrPermission) {
			return err
		}
		if name == "." || e.Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 { // Special files are never kept.
			return nil
		}
		if e.Type() == fs.ModeSymlink {
			if _, err := root.Stat(name); errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			links[name] = true
		}
		for i, g := range globs {
			if g.Matches(name) {
				matches[name], isUsed[i] = true, true
			}
		}
		return nil
	})
	if i := slices.Index(isUsed, false); i >= 0 && err == nil {
		err = fmt.Errorf("no file matches %.200q%s", patterns[i], subdirectoryHint(root, globs[i]))
	}
	addLinkTargets(root, links, matches)
	return matches, err
}

// maxHintEntries is the number of directory entries that subdirectoryHint examines.
const maxHintEntries = 10_000

// subdirectoryHint names a file that an unmatched pattern would match at a greater depth, and the pattern that does
// match. It returns "" if it finds no such file.
func subdirectoryHint(root *os.Root, g notation.Glob) (hint string) {
	deeper := []notation.Glob{slices.Insert(slices.Clone(g), len(g)-1, "**"), append(notation.Glob{"**"}, g...)}
	left := maxHintEntries
	_ = filetree.Walk(root, func(name string, e fs.DirEntry, err error) error { // An error only omits the hint.
		left--
		if left < 0 {
			return fs.SkipAll
		}
		i := slices.IndexFunc(deeper, func(d notation.Glob) bool { return d.Matches(name) })
		if i < 0 || err != nil || name == "." || e.Type()&^fs.ModeDir != 0 {
			return nil
		}
		hint = fmt.Sprintf(", but %.200q matches %.200q", name, strings.Join(deeper[i], "/"))
		return fs.SkipAll
	})
	return hint
}

// addLinkTargets adds the paths to matches that its links need, also through further links. It consumes links.
func addLinkTargets(root *os.Root, links, matches map[string]bool) {
	for before := -1; len(links) != before; {
		before = len(links)
		for link := range links {
			if outermostIn(matches, link) == "" {
				continue
			}
			delete(links, link)
			if target := localTarget(root, link); target != "" {
				matches[cmp.Or(outermostIn(links, target), target)] = true
			}
		}
	}
}

// localTarget returns the path in root that a link names, or "" if there is none.
func localTarget(root *os.Root, link string) string {
	target, err := root.Readlink(link)
	if !path.IsAbs(target) {
		target = path.Join(root.Name(), path.Dir(link), target)
	}
	target, isLocal := strings.CutPrefix(path.Clean(target), path.Clean(root.Name())+"/")
	if err != nil || !isLocal {
		return ""
	}
	return target
}

// outermostIn returns the first of a relative path's parent directories that is in the set, or else the path itself
// if it is in the set, or else "".
func outermostIn(set map[string]bool, name string) (found string) {
	for ; name != "."; name = path.Dir(name) {
		if set[name] {
			found = name
		}
	}
	return found
}

// removeOthers removes the entries of a directory that neither match nor contain a match. It reports whether any
// entry remains.
func removeOthers(root *os.Root, dir string, matches map[string]bool) (remains bool, _ error) {
	entries, restore, err := openUp(root, dir)
	if err != nil {
		return false, err
	}
	defer restore()
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		isKept := matches[name]
		if !isKept && e.IsDir() {
			isKept, err = removeOthers(root, name, matches)
		}
		if !isKept && err == nil {
			err = root.Remove(name)
		}
		if err != nil {
			return false, err
		}
		remains = remains || isKept
	}
	return remains, nil
}

// openUp lists a directory, and makes it writable until restore is called. Tools such as Go's module cache leave
// read-only directories.
func openUp(root *os.Root, dir string) (entries []fs.DirEntry, restore func(), _ error) {
	info, err := root.Lstat(dir)
	if err != nil {
		return nil, nil, err
	}
	restore = func() {}
	if info.Mode()&0o700 != 0o700 && os.Geteuid() != 0 { // Root needs no permission, and must not change another user's files.
		_ = root.Chmod(dir, 0o700)
		restore = func() { _ = root.Chmod(dir, info.Mode()) }
	}
	f, err := root.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	entries, err = f.ReadDir(-1)
	return entries, restore, err
}
