package zkserver

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The package doc must list every source file.
func TestTheDocListsEachFile(t *testing.T) {
	doc, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	_, list, _ := strings.Cut(string(doc), "// The files, in reading order:\n//\n")
	list, _, _ = strings.Cut(list, "\n//\n")
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") || name == "doc.go" || strings.HasPrefix(name, "file_limit_") {
			continue
		}
		if !slices.Contains(strings.Fields(list), name) {
			t.Errorf("the package doc does not list %s", name)
		}
	}
}
