package upgrade_test

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/upgrade"
	"github.com/mwqueue/mw/zkserver/reference"
)

// An exampleSuite runs some examples of the previous release's manual.
type exampleSuite struct {
	name    string
	command string // runs in the root of the tree from treeWithPreviousManual
	failure string // matches an output line that reports a failed example; the group is the example's name

	// exceptions lists the examples that must fail. Each has a phrase from its upgrade step in the changelog.
	exceptions map[string]string
}

var exampleSuites = []exampleSuite{
	{
		name: "shell",
		// Without a timeout, the script would wait forever for the task of its restored cluster.
		command: `sed -i 's/^exec mw wait 0$/exec mw wait --timeout 10s 0/' cmd/mw/testdata/manual/disaster-recovery.txt
			go test -count=1 -vet=off -parallel 4 -timeout 30m -run '^TestLongManual$' ./cmd/mw`,
		failure: `--- FAIL: TestLongManual/(\S+)`,
		exceptions: map[string]string{
			"dependencies":      "`name=NAME` is removed",
			"disaster-recovery": "A restore pauses all queues",
			"owners":            "writes masked stdout to a file or a pipe",
			"retries":           "A fan-out is refused if it has `{}`", // in the test's own workflow file
		},
	},
	{
		name:    "quick start",
		command: `go test -count=1 -vet=off -timeout 30m -run '^TestInteropReadme$' ./cmd/mw`,
		failure: `--- FAIL: (\S+)`,
	},
	{
		name:    "Go examples",
		command: `go test -count=1 -vet=all .`,
		failure: `--- FAIL: (\S+)`,
		exceptions: map[string]string{
			"ExampleKind_StepResult": "`ScheduledAt` and `scheduled_at` are set in every step",
			"ExampleSecret":          "fails its task without a retry if it contains a secret",
		},
	},
	{
		name:       "Go programs",
		command:    `find examples -name '*_test.go' -delete; go vet ./examples/...`,
		failure:    `(examples/\w+)/\S+\.go:\d+`,
		exceptions: map[string]string{"examples/wordcount": "`mwtest.Start`"},
	},
	{
		name:    "Python",
		command: `python/test.sh tests/test_docs.py tests/test_durable_samples.py tests/test_flask_example.py -k 'not every_option'`,
		failure: `(?m)^(?:FAILED|ERROR) tests/([^\s@]+)`,
	},
	{
		name: "TypeScript samples",
		command: `cd typescript; node prepare.js; node_modules/.bin/tsc --project tsconfig.test.json
			node --test --test-reporter=tap build/test/durable_samples.test.js`,
		failure: `(?m)^ +not ok \d+ - (.*)`,
	},
	{
		name:    "TypeScript programs",
		command: `typescript/test_install.sh`,
		failure: `(?m)^(\S+\.ts)\(\d+,\d+\): error`,
	},
}

// manualPaths holds the manual, its examples, and the files that state how each example runs.
var manualPaths = []string{
	"README.md", "docs", "examples", "example_test.go", "example_durable_test.go", "cmd/mw/testdata/manual",
	"python/examples", "python/tests/test_docs.py", "python/tests/test_durable_samples.py", "python/tests/test_flask_example.py",
	"typescript/examples", "typescript/test/durable_samples.test.ts", "typescript/test/programs/durable_samples.ts",
}

// The tests of the manual run the previous release's examples against the working tree.
func TestInteropPreviousReleaseManual(t *testing.T) {
	reference.Interop(t)
	tree := treeWithPreviousManual(t)
	for _, suite := range exampleSuites {
		t.Run(suite.name, func(t *testing.T) {
			run := exec.CommandContext(t.Context(), "bash", "-ec", suite.command)
			run.Dir = tree
			// With -trimpath, the build cache also serves a tree in a new directory.
			run.Env = append(os.Environ(), "MW_BINARY="+current, "GOFLAGS="+os.Getenv("GOFLAGS")+" -trimpath")
			output, err := run.CombinedOutput()
			t.Logf("%s", output)

			failed := suite.failedExamples(string(output))
			if err != nil && len(failed) == 0 {
				t.Fatalf("%s: %v", suite.command, err)
			}
			if want := slices.Sorted(maps.Keys(suite.exceptions)); !slices.Equal(failed, want) {
				t.Errorf("the failed examples are %q, but the exceptions are %q", failed, want)
			}
		})
	}
}

func TestExceptionsHaveUpgradeSteps(t *testing.T) {
	newest := strings.Split(string(must(os.ReadFile("../../../CHANGELOG.md"))(t)), "\n## ")[1]
	for _, suite := range exampleSuites {
		for example, phrase := range suite.exceptions {
			if phrase == "" || !strings.Contains(newest, phrase) {
				t.Errorf("%s has no upgrade step: the changelog's newest section lacks %q", example, phrase)
			}
		}
	}
}

// failedExamples returns the sorted names of the examples whose failure the output reports.
func (s exampleSuite) failedExamples(output string) []string {
	names := make(map[string]bool)
	for _, match := range regexp.MustCompile(s.failure).FindAllStringSubmatch(output, -1) {
		names[match[1]] = true
	}
	return slices.Sorted(maps.Keys(names))
}

// treeWithPreviousManual returns a clone with the working tree's files and binary, and the previous release's manualPaths.
func treeWithPreviousManual(t *testing.T) string {
	const script = `set -o pipefail
		git clone --quiet --shared --no-checkout . "$TREE"
		git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - bin/mw | tar -x -C "$TREE"
		cd "$TREE"
		rm -rf "$@"
		git archive "$RELEASE" "$@" | tar -x`
	tree := filepath.Join(t.TempDir(), "mw")
	prepare := exec.Command("bash", append([]string{"-ec", script, "bash"}, manualPaths...)...)
	prepare.Dir, prepare.Env = must(upgrade.Root())(t), append(os.Environ(), "TREE="+tree, "RELEASE="+upgrade.Previous())
	if out, err := prepare.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return tree
}
