package upgrade_test

import (
	"bytes"
	"fmt"
	"go/version"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/mod/modfile"
	"golang.org/x/mod/semver"
)

// Go selects the highest version that any module requires. A raised requirement therefore upgrades that module in
// every program that uses mw, even if the program links no package of mw that imports it.
//
// The test is quick, but it needs the Git history, and "make test" does not.
func TestLongRaisedRequirementsHaveReasons(t *testing.T) {
	latest := releases[len(releases)-1]
	show := exec.Command("git", "show", latest+":go.mod")
	var stderr bytes.Buffer
	show.Stderr = &stderr
	text, err := show.Output()
	if err != nil {
		t.Fatalf("commit %s is not in the Git history (run git fetch --unshallow): %v: %s", latest, err, &stderr)
	}
	was := parseRequirements(t, text)
	is := parseRequirements(t, must(os.ReadFile("../../../go.mod"))(t))
	entries := must(os.ReadFile("raised_requirements.txt"))(t)
	for _, problem := range checkRequirements(was, is, string(entries)) {
		t.Errorf("internal/testing/upgrade/raised_requirements.txt, compared with release %s: %s", latest, problem)
	}
}

func TestCheckRequirements(t *testing.T) {
	const (
		was      = "go 1.26.0\nrequire example.com/a v1.9.0"
		raised   = "go 1.26.0\nrequire example.com/a v1.10.0"
		unlisted = `go.mod raises a requirement: undo that, or add the entry "%s # REASON"`
		stale    = `the entry "%s" matches no raised requirement: remove it`
	)
	tests := []struct {
		name, is, entries string
		want              []string
	}{
		{name: "unchanged", is: was, entries: "# a comment\n\n"},
		{name: "lowered", is: "go 1.25.0\nrequire example.com/a v1.8.0"},
		{name: "removed", is: "go 1.26.0"},
		{name: "raised with a reason", is: raised, entries: "example.com/a v1.10.0 # fixes a leak"},
		{name: "raised", is: raised, want: []string{fmt.Sprintf(unlisted, "example.com/a v1.10.0")}},
		{
			name: "new and indirect", is: was + "\nrequire example.com/b v0.1.0 // indirect",
			want: []string{fmt.Sprintf(unlisted, "example.com/b v0.1.0")},
		},
		{name: "go directive", is: "go 1.26.1", want: []string{fmt.Sprintf(unlisted, "go 1.26.1")}},
		{
			name: "no reason", is: raised, entries: "example.com/a v1.10.0 # \n",
			want: []string{`the entry "example.com/a v1.10.0" has no reason: add it after a #`},
		},
		{
			name: "stale entry", is: was, entries: "example.com/a v1.9.0 # fixes a leak",
			want: []string{fmt.Sprintf(stale, "example.com/a v1.9.0")},
		},
		{
			name: "raised above its entry", is: raised, entries: "example.com/a v1.9.1 # fixes a leak",
			want: []string{fmt.Sprintf(stale, "example.com/a v1.9.1"), fmt.Sprintf(unlisted, "example.com/a v1.10.0")},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := checkRequirements(parseRequirements(t, []byte(was)), parseRequirements(t, []byte(tt.is)), tt.entries)
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("problems (-want +got):\n%s", diff)
			}
		})
	}
}

// requirements maps module paths to versions. The go directive has the path "go".
type requirements map[string]string

func parseRequirements(t *testing.T, goMod []byte) requirements {
	t.Helper()
	file := must(modfile.Parse("go.mod", goMod, nil))(t)
	all := requirements{"go": file.Go.Version}
	for _, r := range file.Require {
		all[r.Mod.Path] = r.Mod.Version
	}
	return all
}

// checkRequirements describes each wrong entry, and each raised requirement that has no entry.
func checkRequirements(was, is requirements, entries string) (problems []string) {
	unlisted := make(map[string]bool)
	for path, required := range is {
		if isRaised(path, was[path], required) {
			unlisted[path+" "+required] = true
		}
	}
	for line := range strings.Lines(entries) {
		entry, reason, _ := strings.Cut(line, "#")
		entry = strings.Join(strings.Fields(entry), " ")
		switch {
		case entry == "":
		case !unlisted[entry]:
			problems = append(problems, fmt.Sprintf("the entry %q matches no raised requirement: remove it", entry))
		case strings.TrimSpace(reason) == "":
			problems = append(problems, fmt.Sprintf("the entry %q has no reason: add it after a #", entry))
		}
		delete(unlisted, entry)
	}
	for _, entry := range slices.Sorted(maps.Keys(unlisted)) {
		problems = append(problems, fmt.Sprintf(`go.mod raises a requirement: undo that, or add the entry "%s # REASON"`, entry))
	}
	return problems
}

// isRaised reports whether a version has increased. The old version of a new requirement is empty.
func isRaised(path, was, is string) bool {
	if path == "go" {
		return version.Compare("go"+is, "go"+was) > 0
	}
	return was == "" || semver.Compare(is, was) > 0
}
