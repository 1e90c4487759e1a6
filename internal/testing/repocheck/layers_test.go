package repocheck

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// layers lists the folders of each layer, from the bottom. Folders on the same layer do not import each other.
var layers = [][]string{
	{"internal/sys"},
	{"internal/syntax"},
	{"internal/records"},
	{"task"},
	{"internal/policy"},
	{"coordinator"},
	{"internal/zkretry"},
	{"internal/security"},
	{"internal/store"},
	{"internal/data", "internal/launch"},
	{"master", "worker", "submit", "internal/autoscale"},
	{"internal/ops"},
	{"internal/api", "internal/slurm", "internal/cluster", "internal/tools"},
	{"internal/library"},
	{"internal/testing"},
}

// layerOf returns the listed folder that contains a package, and its layer. The folder is "" if there is none.
func layerOf(dir string) (folder string, layer int) {
	for layer, folders := range layers {
		for _, folder := range folders {
			if matches(dir, folder+"/...") {
				return folder, layer
			}
		}
	}
	return "", 0
}

func TestImportsPointDownward(t *testing.T) {
	for dir, p := range packages(t) {
		folder, layer := layerOf(dir)
		if folder == "" {
			if matches(dir, "internal/...") {
				t.Errorf("%s is on no layer: move it into one of the folders of internal/", dir)
			}
			continue
		}
		for _, imp := range moduleImports(p) {
			if other, otherLayer := layerOf(imp); other != "" && other != folder && otherLayer >= layer {
				t.Errorf("%s must not import %s: %s is not below %s", dir, imp, other, folder)
			}
		}
	}
}

// rootFolders lists the folders of the repository's root, apart from hidden ones.
const rootFolders = "coordinator master worker submit zkserver examples deploy " +
	"cmd internal docs python typescript task mwtest mwotel local bench"

func TestRootHasOnlyTheListedFolders(t *testing.T) {
	out, err := exec.Command("git", "-C", root, "ls-files").Output()
	if err != nil {
		t.Fatal(err)
	}
	for name := range strings.Lines(string(out)) {
		folder, _, nested := strings.Cut(name, "/")
		if nested && !strings.HasPrefix(folder, ".") && !matches(folder, rootFolders) {
			t.Fatalf("the root has the folder %s: move it under internal/", folder)
		}
	}
}

func TestTaskDoesNotDependOnHTTP(t *testing.T) {
	t.Parallel()
	out, err := exec.Command("go", "list", "-deps", module+"/task").Output()
	if err != nil {
		t.Fatal(err)
	}
	if slices.Contains(strings.Fields(string(out)), "net/http") {
		t.Error("package task depends on net/http")
	}
}

// A driver imports database/sql to register itself.
func TestBinaryLinksNoDatabaseDriver(t *testing.T) {
	t.Parallel()
	const format = `{{if not .Standard}}{{if not .Module.Main}}{{.ImportPath}} {{join .Imports " "}} {{end}}{{end}}`
	out, err := exec.Command("go", "list", "-deps", "-f", format, module+"/cmd/mw", module).Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(`(?m)^(\S+).* database/sql `).FindAllStringSubmatch(string(out), -1) {
		t.Errorf("mw links %s, which imports database/sql", match[1])
	}
}
