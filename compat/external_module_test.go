package compat_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/mwqueue/mw/compat"
)

// TestLongExternalModuleWorks runs the tests of the separate module in compat/program against the
// working tree. With -record, it runs them against the release, to prove that they pass there.
func TestLongExternalModuleWorks(t *testing.T) {
	t.Parallel()
	run := exec.Command("go", "test", "-count=1", "./...")
	run.Dir, run.Env = "program", append(os.Environ(), "MW_PROGRAM="+current, "MW_ACCESS=none")
	if recording() {
		source, workspace := t.TempDir(), filepath.Join(t.TempDir(), "go.work")
		check(t, compat.Extract(*record, source))
		program := must(filepath.Abs("program"))(t)
		check(t, os.WriteFile(workspace, fmt.Appendf(nil, "go 1.26.0\n\nuse (\n\t%s\n\t%s\n)\n", program, source), 0o600))
		run.Env = append(run.Env, "GOWORK="+workspace, "MW_PROGRAM="+binaryOf(t, *record))
	}
	if out, err := run.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
