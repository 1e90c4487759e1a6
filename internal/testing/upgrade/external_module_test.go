package upgrade_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/mwqueue/mw/internal/testing/upgrade"
)

// TestLongExternalModuleWorks runs the tests of the separate module in internal/testing/upgrade/program against the
// working tree. With -record, it runs them against the release, to prove that they pass there.
func TestLongExternalModuleWorks(t *testing.T) {
	t.Parallel()
	run := exec.Command("go", "test", "-count=1", "./...")
	run.Dir, run.Env = "program", append(os.Environ(), "MW_PROGRAM="+current, "MW_ACCESS=none")
	if recording() {
		run.Env = append(run.Env, "GOWORK="+releaseWorkspace(t, *record, "program"), "MW_PROGRAM="+binaryOf(t, *record))
	}
	if out, err := run.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// releaseWorkspace returns a copy of a module's go.work file that uses a release instead of the working tree.
func releaseWorkspace(t *testing.T, release, module string) string {
	source, workspace := t.TempDir(), filepath.Join(t.TempDir(), "go.work")
	check(t, upgrade.Extract(release, source))
	module = must(filepath.Abs(module))(t)
	text := must(os.ReadFile(filepath.Join(module, "go.work")))(t)
	text = regexp.MustCompile(`(?s)use \(.*?\)`).ReplaceAllLiteral(text, fmt.Appendf(nil, "use (\n\t%s\n\t%s\n)", module, source))
	check(t, os.WriteFile(workspace, text, 0o600))
	return workspace
}
