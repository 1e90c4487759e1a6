package repocheck

import (
	"flag"
	"fmt"
	"go/build"
	"go/doc"
	"go/parser"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "regenerate the package list of the code map")

const (
	packageListStart = "<!-- Generated from the package comments: go test ./internal/testing/repocheck -run PackageList -update -->\n"
	packageListEnd   = "<!-- End of the generated list -->\n"
)

// packageGroups are the sections of the package list. A package belongs to the first group that matches it.
var packageGroups = []struct{ title, patterns string }{
	{"Packages for users", userPackages},
	{"Command-line program", "cmd/..."},
	{"Operations and front ends", "internal/ops/... internal/api/... internal/library internal/slurm/... internal/cluster/... " +
		"internal/tools/..."},
	{"Master, worker and client", "master/... worker/... submit/... internal/autoscale/..."},
	{"Data, processes and shared storage", "internal/data/... internal/launch/... internal/store/..."},
	{"Security and connections", "internal/security/... coordinator/... internal/zkretry"},
	{"Rules, records and parsers", "internal/policy/... task/... internal/records/... internal/syntax/..."},
	{"Tests and benchmarks", "internal/testing/... bench/... zkserver/difftest zkserver/internal/suites/... " +
		"zkserver/internal/programs zkserver/reference zkserver/internal/storm/... zkserver/zkbench"},
	{"Coordination server", "zkserver/..."},
	{"Utilities", "internal/sys/..."},
}

// The code map lists every package with the first sentence of its package comment.
func TestPackageListIsCurrent(t *testing.T) {
	name := filepath.Join(root, "docs", "internals", "code-map.md")
	page, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	head, rest, _ := strings.Cut(string(page), packageListStart)
	_, tail, found := strings.Cut(rest, packageListEnd)
	if !found {
		t.Fatalf("%s lacks the lines\n%s%s", name, packageListStart, packageListEnd)
	}
	want := head + packageListStart + packageList(t) + "\n" + packageListEnd + tail
	if *update {
		if err := os.WriteFile(name, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want {
		t.Errorf("%s is out of date: run go test ./internal/testing/repocheck -run PackageList -update", name)
	}
}

// packageList formats one table per group. It omits the examples, which the code map describes separately, and
// the directories of integration tests.
func packageList(t *testing.T) string {
	t.Helper()
	left := maps.Clone(packages(t))
	maps.DeleteFunc(left, func(dir string, _ *build.Package) bool {
		return matches(dir, "examples/...") || strings.HasSuffix(dir, "/integration")
	})
	var b strings.Builder
	for _, group := range packageGroups {
		fmt.Fprintf(&b, "\n### %s\n\n| Package | Purpose |\n|---|---|\n", group.title)
		for _, dir := range slices.Sorted(maps.Keys(left)) {
			if !matches(dir, group.patterns) {
				continue
			}
			summary := synopsis(t, left[dir])
			if summary == "" {
				t.Errorf("%s has no package comment", dir)
			}
			fmt.Fprintf(&b, "| `%s` | %s |\n", dir, purpose(summary))
			delete(left, dir)
		}
	}
	for dir := range left {
		t.Errorf("%s belongs to none of the packageGroups", dir)
	}
	return b.String()
}

var (
	synopsisSubject = regexp.MustCompile(`^(Package|Command) \S+ (is )?`)
	docLink         = regexp.MustCompile(`\[([\w.]+)\]`)
)

// purpose converts a synopsis such as "Package wal stores the log." into the table cell "Stores the log".
func purpose(synopsis string) string {
	text := strings.TrimRight(synopsisSubject.ReplaceAllString(synopsis, ""), ".:")
	text = strings.NewReplacer("|", `\|`, "*", `\*`).Replace(docLink.ReplaceAllString(text, "`$1`"))
	first := min(1, len(text))
	return strings.ToUpper(text[:first]) + text[first:]
}

// synopsis returns the first sentence of a package's comment. The comment may be in a test file, or in a file for
// another platform.
func synopsis(t *testing.T, p *build.Package) string {
	t.Helper()
	if p.Doc != "" {
		return p.Doc
	}
	names := slices.Concat(p.IgnoredGoFiles, p.TestGoFiles, p.XTestGoFiles)
	slices.Sort(names)
	for _, f := range parse(t, p, names, parser.PackageClauseOnly|parser.ParseComments) {
		if f.Doc != nil {
			return new(doc.Package).Synopsis(f.Doc.Text())
		}
	}
	return ""
}
