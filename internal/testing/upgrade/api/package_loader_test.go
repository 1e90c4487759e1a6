package api

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

const module = "github.com/mwqueue/mw"

// A loader type-checks the declarations of a copy of the module, as built for Linux. It reads the
// module's packages from source, so that the "go test" cache notices changes to them, and so that
// old releases need not be built. It reads dependencies from the compiler's export data.
type loader struct {
	fset     *token.FileSet
	sources  map[string]*build.Package // by import path
	checked  map[string]*types.Package // by import path
	external types.Importer
}

// listModule returns the listing of all importable packages of the module in root.
func listModule(root string, releases []listing) (listing, error) {
	sources, err := findPackages(root)
	if err != nil {
		return nil, err
	}
	l := &loader{fset: token.NewFileSet(), sources: sources, checked: make(map[string]*types.Package)}
	if l.external, err = l.externalImporter(root); err != nil {
		return nil, err
	}
	var importable []*types.Package
	for importPath := range sources {
		if isInternal(importPath) {
			continue
		}
		pkg, err := l.Import(importPath)
		if err != nil {
			return nil, err
		}
		importable = append(importable, pkg)
	}
	return listPackages(importable, releases), nil
}

func isInternal(importPath string) bool {
	return slices.Contains(strings.Split(importPath, "/"), "internal")
}

// findPackages returns the module's packages by import path, except commands and test-only packages.
func findPackages(root string) (map[string]*build.Package, error) {
	linux := build.Default
	linux.GOOS, linux.CgoEnabled = "linux", false
	found := make(map[string]*build.Package)
	return found, fs.WalkDir(os.DirFS(root), ".", func(rel string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		dir := filepath.Join(root, rel)
		if rel != "." {
			_, err := os.Stat(filepath.Join(dir, "go.mod"))
			if isModule := err == nil; isModule || d.Name()[0] == '.' || d.Name() == "testdata" || d.Name() == "node_modules" ||
				slices.Contains([]string{"bin", "cmd", "examples"}, rel) {
				return fs.SkipDir
			}
		}
		p, err := linux.ImportDir(dir, 0)
		if len(p.GoFiles) == 0 || p.IsCommand() {
			return nil
		}
		found[path.Join(module, rel)] = p
		return err
	})
}

// externalImporter returns an importer for the standard library and the module's dependencies.
func (l *loader) externalImporter(root string) (types.Importer, error) {
	args := []string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}", "errors"}
	for _, p := range l.sources {
		for _, imp := range p.Imports {
			if l.sources[imp] == nil && !slices.Contains(args, imp) {
				args = append(args, imp)
			}
		}
	}
	list := exec.Command("go", args...)
	list.Dir, list.Env, list.Stderr = root, append(os.Environ(), "GOOS=linux"), os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	exports := make(map[string]string)
	for line := range strings.Lines(string(out)) {
		importPath, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[importPath] = file
	}
	return importer.ForCompiler(l.fset, "gc", func(importPath string) (io.ReadCloser, error) {
		return os.Open(exports[importPath])
	}), nil
}

// Import implements [types.Importer].
func (l *loader) Import(importPath string) (*types.Package, error) {
	source := l.sources[importPath]
	if source == nil {
		return l.external.Import(importPath)
	}
	if pkg := l.checked[importPath]; pkg != nil {
		return pkg, nil
	}
	var files []*ast.File
	for _, name := range source.GoFiles {
		f, err := parser.ParseFile(l.fset, filepath.Join(source.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	cfg := types.Config{Importer: l, IgnoreFuncBodies: true}
	pkg, err := cfg.Check(importPath, l.fset, files, nil)
	l.checked[importPath] = pkg
	return pkg, err
}
