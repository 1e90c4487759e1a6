package repocheck

import (
	"go/ast"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// taskPathNames lists, by package, the names that build the path of a task, its children, its assignment or its
// history block.
var taskPathNames = map[string]string{
	"task":                     "TasksPath PathPrefix Path AttemptPath StatusPath HeldPath AssignmentsPath AssignmentPath CancelPath HistoryBlockPath",
	"task/array":               "CountsPath ValuesPath BlockPath ResultsPath PartPrefix",
	"internal/policy/workflow": "ManifestPath",
}

// taskPathUsers lists the packages that may use those names outside tests. Do not add a package: read tasks through
// internal/store/taskstore, which returns consistent snapshots.
var taskPathUsers = []string{
	"internal/security/access/acl",
	"internal/tools/bench",
	"bench/peers",
	"cmd/mw/internal/daemoncmd",
	"cmd/mw/internal/servercmd",
	"coordinator",
	"internal/ops/doctor",
	"internal/api/remote",
	"internal/api/server",
	"internal/autoscale",
	"internal/data/blobstore",
	"internal/data/dependency",
	"internal/ops",
	"internal/policy/journal",
	"internal/policy/workflow",
	"internal/security/auth",
	"internal/store/durable",
	"internal/store/attempts",
	"internal/store/lookup",
	"internal/store/inventory",
	"internal/store/streams",
	"internal/store/taskstore",
	"master",
	"master/board",
	"master/internal/history",
	"master/internal/keys",
	"internal/testing/clustertest",
	"submit",
	"task/array",
	"worker",
	"worker/internal/turns",
}

func TestOnlyListedPackagesBuildTaskPaths(t *testing.T) {
	uses := make(map[string]string) // one position per package
	for dir, p := range packages(t) {
		for _, f := range parse(t, p, p.GoFiles, 0) {
			if use := findTaskPath(f); use != nil {
				uses[dir] = fset.Position(use.Pos()).String()
			}
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(uses)) {
		if !slices.Contains(taskPathUsers, dir) {
			t.Errorf("%s builds a task's path at %s: use internal/store/taskstore", dir, uses[dir])
		}
	}
	for _, dir := range taskPathUsers {
		if uses[dir] == "" {
			t.Errorf("%s builds no task paths: remove it from taskPathUsers", dir)
		}
	}
}

// findTaskPath returns a use of one of the taskPathNames, or nil.
func findTaskPath(f *ast.File) (use ast.Node) {
	names := make(map[string][]string) // by the file's name for the package
	for _, imp := range f.Imports {
		importPath, _ := strconv.Unquote(imp.Path.Value)
		local := path.Base(importPath)
		if imp.Name != nil {
			local = imp.Name.Name
		}
		names[local] = strings.Fields(taskPathNames[strings.TrimPrefix(importPath, module+"/")])
	}
	ast.Inspect(f, func(n ast.Node) bool {
		if selector, ok := n.(*ast.SelectorExpr); ok {
			if pkg, ok := selector.X.(*ast.Ident); ok && slices.Contains(names[pkg.Name], selector.Sel.Name) {
				use = n
			}
		}
		return use == nil
	})
	return use
}
