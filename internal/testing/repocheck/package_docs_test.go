package repocheck

import (
	"go/parser"
	"strings"
	"testing"
)

// userPackages lists the packages that are meant for users. Every other importable package is
// implementation, and its documentation must include implementationNotice.
const userPackages = ". coordinator local master mwotel mwtest submit task worker zkserver zkserver/zktest"

const implementationNotice = "This package is part of mw's implementation, and may change in any release."

func TestImplementationPackagesAreMarked(t *testing.T) {
	for dir, p := range packages(t) {
		if len(p.GoFiles) == 0 || p.IsCommand() || strings.Contains(dir, "/internal/") || matches(dir, "internal/... cmd/... examples/... bench/peers/...") {
			continue
		}
		var doc string
		for _, f := range parse(t, p, p.GoFiles, parser.PackageClauseOnly|parser.ParseComments) {
			doc += f.Doc.Text()
		}
		paragraph, _, _ := strings.Cut(doc, "\n\n")
		marked := strings.HasSuffix(strings.Join(strings.Fields(paragraph), " "), implementationNotice)
		switch forUsers := matches(dir, userPackages); {
		case forUsers && marked:
			t.Errorf("%s is meant for users, but its package doc marks it as implementation", dir)
		case !forUsers && !marked:
			t.Errorf("%s: the first paragraph of the package doc must end with: %s", dir, implementationNotice)
		}
	}
}
