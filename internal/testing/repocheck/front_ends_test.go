package repocheck

import (
	"go/ast"
	"path/filepath"
	"slices"
	"testing"
)

// frontEnds lists the packages that must perform every operation through package ops.
const frontEnds = ". cmd/... internal/tools/top internal/api/... internal/slurm/... internal/cluster/..."

// lowLevelNames lists the names through which code can obtain or hold the low-level client.
var lowLevelNames = []string{"submit.Open", "submit.Client", "submit.Handle", "submit.Array", "ops.Unwrap"}

// lowLevelFiles lists the files of front ends that start a role, and perform no operation for a user.
var lowLevelFiles = []string{"cmd/mw/internal/daemoncmd/autoscale.go"}

func TestFrontEndsDoNotUseTheLowLevelClient(t *testing.T) {
	for dir, p := range packages(t) {
		if !matches(dir, frontEnds) {
			continue
		}
		for i, file := range parse(t, p, p.GoFiles, 0) {
			if slices.Contains(lowLevelFiles, filepath.Join(dir, p.GoFiles[i])) {
				continue
			}
			for node := range ast.Preorder(file) {
				if name := qualifiedName(node); slices.Contains(lowLevelNames, name) {
					t.Errorf("%s: a front end must not use %s: add the operation to internal/ops", fset.Position(node.Pos()), name)
				}
			}
		}
	}
}

// qualifiedName returns the text of an expression such as "submit.Open", or "" for any other node.
func qualifiedName(node ast.Node) string {
	selector, ok := node.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	if pkg, ok := selector.X.(*ast.Ident); ok {
		return pkg.Name + "." + selector.Sel.Name
	}
	return ""
}
