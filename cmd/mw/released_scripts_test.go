package main

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/internal/testing/released"
	"github.com/mwqueue/mw/internal/testing/upgrade"
	"github.com/rogpeppe/go-internal/testscript"
)

var (
	allReleased     = flag.Bool("released.all", false, "make TestLongReleasedScripts also run the scripts that have not changed since the release")
	earlierReleased = flag.Bool("released.earlier", false, "make TestLongReleasedScripts also run the scripts of the releases before the latest")
)

// TestLongReleasedScripts runs the latest release's own scripts, from the Git history, against the working tree.
// It omits a script that a later release or the working tree has unchanged, so that each text runs once.
func TestLongReleasedScripts(t *testing.T) {
	suites, err := released.Suites()
	if err != nil {
		t.Fatal(err)
	}
	if !*earlierReleased {
		suites = suites[len(suites)-1:]
	}
	covered := make(map[string]bool)
	for _, text := range readScripts(t, "../..") {
		covered[text] = true
	}
	for i, suite := range slices.Backward(suites) {
		t.Run(suite.Version, func(t *testing.T) { runReleasedScripts(t, suite, suites[i+1:], covered) })
	}
}

// runReleasedScripts runs the scripts of one release whose texts are not covered, and adds their texts to that set.
func runReleasedScripts(t *testing.T, suite released.Suite, later []released.Suite, covered map[string]bool) {
	source := t.TempDir()
	if err := upgrade.Extract(suite.Commit, source); err != nil {
		t.Fatal(err)
	}
	texts := readScripts(t, source)
	changesByFile := make(map[string][]released.Change)
	for _, c := range suite.Changes {
		changesByFile[c.File] = append(changesByFile[c.File], c)
		if texts[c.File] == "" && path.Ext(c.File) != ".py" {
			t.Errorf("%s: the release has no script %s", c, c.File)
		}
	}
	patched := func(name string, changes []released.Change) string {
		text, err := released.Apply(texts[name], changes)
		if err != nil {
			t.Fatal(err)
		}
		return released.Inherit(name, text, later)
	}

	var files []string
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		changes := changesByFile[name]
		text := patched(name, changes)
		usesExamples := strings.Contains(text, "EXAMPLES") // The release's examples can differ.
		if covered[text] && len(changes) == 0 && !usesExamples && !*allReleased || isRacy(name, text) {
			continue
		}
		covered[text] = true
		checked := slices.Clone(changes)
		for i, c := range changes {
			var ok bool
			checked[i], ok = withStaleCheck(c)
			if !ok {
				others := slices.Delete(slices.Clone(changes), i, i+1)
				expectFailure(t, c, releasedScripts(source, writeScript(t, name, patched(name, others))))
			}
		}
		files = append(files, writeScript(t, name, patched(name, checked)))
	}
	t.Logf("running %d of %d scripts; -released.all runs the others too", len(files), len(texts))
	if len(files) > 0 {
		testscript.Run(t, releasedScripts(source, files...))
	}
}

// isRacy reports whether a released script fails on a busy machine. Up to 1.4.0, data_loss.txt assumes that its clients
// are waiting after half a second. The working tree's script replaces it, and waits for the clients.
func isRacy(name, text string) bool {
	return path.Base(name) == "data_loss.txt" && strings.Contains(text, "exec sleep 0.5")
}

// readScripts returns the scripts of a source tree by their paths in the repository.
func readScripts(t *testing.T, root string) map[string]string {
	texts := make(map[string]string)
	for _, dir := range []string{"cmd/mw/testdata/script", "cmd/mw/testdata/long"} {
		files, _ := filepath.Glob(filepath.Join(root, dir, "*.txt")) // The pattern is valid.
		if len(files) == 0 {
			t.Fatalf("%s has no scripts in %s", root, dir)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			texts[dir+"/"+filepath.Base(file)] = string(text)
		}
	}
	return texts
}

// writeScript writes a script to a temporary file, and returns the file's path.
func writeScript(t *testing.T, name, text string) string {
	file := filepath.Join(t.TempDir(), path.Base(name))
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

// releasedScripts returns the testscript parameters for scripts that use the examples of the release in source.
func releasedScripts(source string, files ...string) testscript.Params {
	p := scripts("")
	p.Files = files
	setUp := p.Setup
	p.Setup = func(env *testscript.Env) error {
		err := setUp(env)
		env.Setenv("EXAMPLES", filepath.Join(source, "examples"))
		return err
	}
	return p
}

// These expectations have a simple negation. The first group holds the line's conditions, and the
// second group is the pattern.
var (
	outputCheck     = lazyregexp.New(`^((?:\[\S+\] )*)((?:stdout|stderr|grep) [^-].*)$`)
	eventuallyCheck = lazyregexp.New(`^((?:\[\S+\] )*)eventually ((?:'[^']*'|[^\s'])+) `)
)

// withStaleCheck extends a change so that the script fails if the old expectation holds too. It reports
// false unless the change replaces one expectation that can be negated.
func withStaleCheck(c released.Change) (released.Change, bool) {
	if len(c.Old) != len(c.New) {
		return c, false
	}
	var differing []int
	for i := range c.Old {
		if c.Old[i] != c.New[i] {
			differing = append(differing, i)
		}
	}
	if len(differing) != 1 {
		return c, false
	}
	i := differing[0]
	var negation string
	if m := outputCheck().FindStringSubmatch(c.Old[i]); m != nil {
		negation = m[1] + "! " + m[2]
	} else if m := eventuallyCheck().FindStringSubmatch(c.Old[i]); m != nil {
		negation = m[1] + "! stdout " + m[2]
	} else {
		return c, false
	}
	c.New = slices.Insert(slices.Clone(c.New), i+1, fmt.Sprintf("%s # if this line fails, %s is stale", negation, c))
	return c, true
}

// expectFailure runs a script that lacks the given change, and fails the test if that script passes.
func expectFailure(t *testing.T, c released.Change, p testscript.Params) {
	t.Run(fmt.Sprintf("%s_needs_line_%d", strings.TrimSuffix(path.Base(c.File), ".txt"), c.Line), func(t *testing.T) {
		t.Parallel()
		probe := &failureProbe{T: t}
		testscript.RunT(probe, p)
		if !probe.failed {
			t.Errorf("%s is stale: %s passes without that entry", c, c.File)
		}
	})
}

// A failureProbe is a testscript.T that records a script's failure instead of reporting it.
type failureProbe struct {
	*testing.T
	failed bool
}

func (p *failureProbe) Parallel()     {}
func (p *failureProbe) Log(...any)    {}
func (p *failureProbe) Verbose() bool { return false }

func (p *failureProbe) FailNow() {
	p.failed = true
	panic(p)
}

func (p *failureProbe) Run(_ string, script func(testscript.T)) {
	defer func() {
		if r := recover(); r != nil && r != any(p) {
			panic(r)
		}
	}()
	script(p)
}

func TestChangedExpectationsAreNarrowAndChecked(t *testing.T) {
	const script = "mw ps\nstdout a\nmw status\nstdout a\n[api] eventually 'b c' mw ps\nexits 1 mw wait\n"
	tests := []struct{ name, entry, want string }{
		{"context", " mw ps\n-stdout a\n+stdout x", "mw ps\nstdout x\n! stdout a # if"},
		{"eventually", "-[api] eventually 'b c' mw ps\n+[api] eventually d mw ps", "d mw ps\n[api] ! stdout 'b c' # if"},
		{"no negation", "-exits 1 mw wait\n+exits 2 mw wait", "exits 2 mw wait\nneeds another run"},
		{"ambiguous", "-stdout a\n+stdout x", "occur 2 times"},
		{"missing", "-stdout z\n+stdout x", "occur 0 times"},
		{"only a deletion", "-exits 1 mw wait", "needs both"},
		{"other kind", "ignored x.txt: flaky", ":3: want"},
	}
	for _, tt := range tests {
		var got string
		suites, err := released.ParseSuites("[1.0.0]\nreworded x.txt: reason\n" + tt.entry)
		if err == nil {
			checked, ok := withStaleCheck(suites[0].Changes[0])
			got, err = released.Apply(script, []released.Change{checked})
			if !ok {
				got += "needs another run"
			}
		}
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %q, want it to contain %q", tt.name, got, tt.want)
		}
	}
}

func TestEarlierReleasesInheritChangedExpectations(t *testing.T) {
	suites, err := released.ParseSuites("[1.0.0]\nreworded x.txt: first\n-a\n+b\n[1.1.0]\nreworded x.txt: second\n-b\n+c\n")
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ file, text, want string }{{"x.txt", "b", "c"}, {"x.txt", "a", "a"}, {"y.txt", "b", "b"}} {
		if got := released.Inherit(tt.file, tt.text, suites[1:]); got != tt.want {
			t.Errorf("%s with the text %q: got %q, want %q", tt.file, tt.text, got, tt.want)
		}
	}
}

func FuzzChangedExpectations(f *testing.F) {
	f.Add("corrected x.txt: reason\n a\n-stdout b\n+c", "a\nstdout b\n")
	f.Fuzz(func(t *testing.T, entries, script string) {
		suites, err := released.ParseSuites("[1.0.0]\n" + entries)
		if err != nil {
			return
		}
		for _, c := range suites[0].Changes {
			c, _ = withStaleCheck(c)
			got, err := released.Apply(script, []released.Change{c})
			if err == nil && !strings.Contains(got, strings.Join(c.New, "\n")) {
				t.Errorf("%q lacks the new lines %q", got, c.New)
			}
		}
	})
}
