// Package api checks the module's exported Go API against every release.
//
// The file ../testdata/RELEASE/api.txt lists the API of a release, with one line per package,
// constant, variable, function, type, field and method. The tests build the same listing from
// the working tree and compare the two. Two files that are edited by hand record deliberate
// differences:
//
//	additions.txt   packages and names that were added after the last release
//	exceptions.txt  incompatible changes that were released by mistake
//
// The tests type-check declarations without compiling the module, so they take about a second:
//
//	go test ./internal/testing/upgrade/api
package api

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/released"
	"github.com/mwqueue/mw/internal/testing/upgrade"
)

var record = flag.String("record", "", "write the API listing of `COMMIT` to testdata")

var workingTree listing

// currentAPI returns the listing of the working tree.
func currentAPI(t *testing.T) listing {
	if workingTree == nil {
		var err error
		workingTree, err = listModule("../../../..", releasedAPIs(t))
		check(t, err)
	}
	return workingTree
}

// releasedNames returns the union of all recorded listings.
func releasedNames(t *testing.T) listing {
	all := make(listing)
	for _, api := range releasedAPIs(t) {
		maps.Copy(all, api)
	}
	return all
}

func TestRecord(t *testing.T) {
	if *record == "" {
		t.Skip("runs only with -record")
	}
	source := t.TempDir()
	check(t, upgrade.Extract(*record, source))
	api, err := listModule(source, releasedAPIs(t))
	check(t, err)
	dir := filepath.Join("../testdata", *record)
	check(t, os.MkdirAll(dir, 0o755))
	check(t, os.WriteFile(filepath.Join(dir, "api.txt"), []byte(api.String()), 0o644))
}

func TestReleasedAPIIsKept(t *testing.T) {
	current := currentAPI(t)
	exceptions := readList(t, "exceptions.txt")
	commits := releasedCommits(t)
	for i, old := range releasedAPIs(t) {
		release := commits[i]
		changes := incompatibleChanges(old, current)
		for _, name := range slices.Sorted(maps.Keys(changes)) {
			if entry := release + " " + name; exceptions[entry] {
				delete(exceptions, entry)
			} else {
				t.Errorf("%s is incompatible with release %s: %s", name, release, changes[name])
			}
		}
	}
	for entry := range exceptions {
		t.Errorf("exceptions.txt lists %q, which is not an incompatible change", entry)
	}
}

func TestNewPackagesAreDeliberate(t *testing.T) {
	for _, name := range unlistedAdditions(t) {
		if isPackage(name) {
			t.Errorf("%s is a new importable package: move it under internal/, or list it in internal/testing/upgrade/api/additions.txt", name)
		}
	}
}

func TestNewExportedNamesAreDeliberate(t *testing.T) {
	for _, name := range unlistedAdditions(t) {
		if !isPackage(name) {
			t.Errorf("%s is a new exported name: unexport it, or list it in internal/testing/upgrade/api/additions.txt", name)
		}
	}
}

func TestListedAdditionsExist(t *testing.T) {
	current := currentAPI(t)
	for name := range readList(t, "additions.txt") {
		if _, ok := current[name]; !ok {
			t.Errorf("additions.txt lists %s, which does not exist", name)
		}
	}
}

// unlistedAdditions returns the names in the working tree that no release has and that
// additions.txt does not list. The members of a new package or type are not returned: the
// entry for the package or type covers them.
func unlistedAdditions(t *testing.T) (names []string) {
	current := currentAPI(t)
	known := releasedNames(t)
	listed := readList(t, "additions.txt")
	for _, name := range slices.Sorted(maps.Keys(current)) {
		_, isReleased := known[name]
		_, parentIsReleased := known[name[:max(0, strings.LastIndex(name, "."))]]
		isDerived := current[name].viaAlias || strings.HasPrefix(current[name].decl, "promoted ")
		if !isReleased && !listed[name] && !isDerived && (isPackage(name) || parentIsReleased) {
			names = append(names, name)
		}
	}
	return names
}

func isPackage(name string) bool { return !strings.Contains(name, ".") }

// qualifiedName matches a type name in a declaration, such as "zkserver/wire.Stat".
var qualifiedName = regexp.MustCompile(`[\w./-]+\.\w+`)

// incompatibleChanges compares the old listing with the current listing. It returns a description
// of each change that can break a program, keyed by the affected name. A removed package or type is
// reported once, without its members.
func incompatibleChanges(old, current listing) map[string]string {
	// A type may move if it leaves an alias, so both sides are compared with aliases resolved.
	resolve := func(decl string) string {
		return qualifiedName.ReplaceAllStringFunc(decl, func(name string) string {
			if target, ok := strings.CutPrefix(current[name].decl, aliasPrefix); ok {
				return target
			}
			return name
		})
	}
	changes := make(map[string]string)
	for name, was := range old {
		is, ok := current[name]
		_, hasParent := current[name[:max(0, strings.LastIndex(name, "."))]]
		switch want := resolve(was.decl); {
		case was.viaAlias:
		case !ok && (hasParent || isPackage(name)):
			changes[name] = "removed; was " + was.decl
		case ok && !slices.Contains(is.alsoSatisfies, want) && is.decl != want:
			changes[name] = fmt.Sprintf("changed\n\twas: %s\n\tis:  %s", was.decl, is.decl)
		}
	}
	return changes
}

// releasedCommits returns the releases that have a listing, oldest first.
func releasedCommits(t *testing.T) []string {
	commits, err := released.Commits()
	check(t, err)
	return slices.DeleteFunc(commits, func(commit string) bool { return commit == *record })
}

// releasedAPIs returns the recorded listings in the order of releasedCommits.
func releasedAPIs(t *testing.T) (apis []listing) {
	for _, commit := range releasedCommits(t) {
		api := make(listing)
		for line := range readList(t, filepath.Join("../testdata", commit, "api.txt")) {
			name, decl, _ := strings.Cut(line, " ")
			api[name] = entry{decl: decl}
		}
		apis = append(apis, api)
	}
	return apis
}

// readList returns the set of lines in a file, without blank lines and # comments.
func readList(t *testing.T, file string) map[string]bool {
	text, err := os.ReadFile(file)
	check(t, err)
	lines := make(map[string]bool)
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			lines[line] = true
		}
	}
	return lines
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
