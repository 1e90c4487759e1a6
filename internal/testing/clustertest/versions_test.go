package clustertest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/mwqueue/mw/internal/testing/upgrade"
)

// A version is the working tree or the previous release.
type version struct {
	name   string
	binary string // the path of mw
	source string // the root of the source tree, which has the directory programs at programsPath
}

const programsPath = "internal/testing/clustertest/programs"

func workingTree(t *testing.T) version {
	root := must(upgrade.Root())(t)
	return version{"current", filepath.Join(root, "bin/mw"), root}
}

// previousRelease builds the previous release, and gives its source tree the working tree's programs.
func previousRelease(t *testing.T) version {
	source := t.TempDir()
	check(t, upgrade.Extract(upgrade.Previous(), source))
	programs := filepath.Join(source, programsPath)
	check(t, os.RemoveAll(programs))
	check(t, os.CopyFS(programs, os.DirFS("programs")))
	return version{"previous", must(upgrade.Program(upgrade.Previous()))(t), source}
}

// buildProgram builds a command in the directory programs with the version's Go library, and returns the binary's path.
func (v version) buildProgram(t *testing.T, name string) string {
	// With -trimpath, the build cache also serves a release that was extracted into a new directory.
	program := filepath.Join(t.TempDir(), name)
	build := exec.Command("go", "build", "-buildvcs=false", "-trimpath", "-ldflags", "-s -w", "-o", program, "./"+name)
	build.Dir = filepath.Join(v.source, programsPath)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}
