// Package repocheck tests the conventions of the repository as a whole: import rules, package
// documentation, examples and the module's files. It has only tests.
package repocheck

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

const (
	module = "github.com/mwqueue/mw"
	root   = "../../.."
)

// packages returns the repository's packages by directory. The root package is ".".
func packages(t *testing.T) map[string]*build.Package {
	t.Helper()
	found, err := findPackages()
	if err != nil {
		t.Fatal(err)
	}
	return found
}

var findPackages = sync.OnceValues(func() (map[string]*build.Package, error) {
	found := make(map[string]*build.Package)
	return found, fs.WalkDir(os.DirFS(root), ".", func(dir string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		if name := d.Name(); dir != "." && (strings.HasPrefix(name, ".") || name == "testdata" || name == "bin" || name == "node_modules") {
			return fs.SkipDir
		}
		if p, err := build.ImportDir(filepath.Join(root, dir), 0); err == nil {
			found[dir] = p
		}
		return nil
	})
})

// matches reports whether a package matches one of the space-separated patterns. As with the go
// command, the pattern "dir/..." matches dir and every package below it.
func matches(pkg, patterns string) bool {
	for pattern := range strings.FieldsSeq(patterns) {
		dir, recursive := strings.CutSuffix(pattern, "/...")
		if pkg == dir || recursive && strings.HasPrefix(pkg, dir+"/") {
			return true
		}
	}
	return false
}

var fset = token.NewFileSet()

// parse parses the named files of a package.
func parse(t *testing.T, p *build.Package, names []string, mode parser.Mode) (files []*ast.File) {
	t.Helper()
	for _, name := range names {
		f, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, mode|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	return files
}
