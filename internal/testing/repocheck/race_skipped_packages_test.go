package repocheck

import (
	"go/ast"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// "make race" skips the packages that the Makefile lists in NO_GOROUTINES. That is safe only
// while those packages start no goroutines.
func TestPackagesSkippedByRaceStartNoGoroutines(t *testing.T) {
	for _, dir := range makeVariable(t, "NO_GOROUTINES") {
		p := packages(t)[dir]
		if p == nil {
			t.Errorf("NO_GOROUTINES lists %s, which is not a package", dir)
			continue
		}
		for _, f := range parse(t, p, p.GoFiles, 0) {
			for n := range ast.Preorder(f) {
				if startsGoroutine(n) {
					t.Errorf("%v: starts a goroutine; remove %s from NO_GOROUTINES in the Makefile", fset.Position(n.Pos()), dir)
				}
			}
		}
	}
}

func startsGoroutine(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GoStmt:
		return true
	case *ast.SelectorExpr:
		return n.Sel.Name == "Go" || n.Sel.Name == "AfterFunc"
	}
	return false
}

// makeVariable returns the words of a variable in the Makefile.
func makeVariable(t *testing.T, name string) []string {
	makefile, err := os.ReadFile(filepath.Join(root, "Makefile"))
	if err != nil {
		t.Fatal(err)
	}
	_, value, found := strings.Cut(strings.ReplaceAll(string(makefile), "\\\n", ""), "\n"+name+" := ")
	if !found {
		t.Fatalf("the Makefile does not set %s", name)
	}
	value, _, _ = strings.Cut(value, "\n")
	return strings.Fields(value)
}
