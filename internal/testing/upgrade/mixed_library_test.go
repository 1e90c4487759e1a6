package upgrade_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// The Go library of the latest release works with the working tree's master, and the reverse. The application is
// internal/testing/upgrade/program/tokens, which uses only the HTTP API.
func TestLongTokenLibraryMixedWithLatestRelease(t *testing.T) {
	t.Parallel()
	release := releases[len(releases)-1]
	t.Run("released library", func(t *testing.T) {
		runTokenProgram(t, releaseWorkspace(t, release, "program"), current)
	})
	t.Run("released master", func(t *testing.T) {
		runTokenProgram(t, must(filepath.Abs("program/go.work"))(t), binaryOf(t, release))
	})
}

// runTokenProgram builds the application with a workspace's library, and runs it against a binary's server and master.
func runTokenProgram(t *testing.T, workspace, binary string) {
	program := buildProgram(t, workspace, "tokens")
	addr := holdAddress(t)
	c := start(t, clustertest.Config{Binary: binary, Via: withEnv(map[string][]string{"master": {"MW_MASTER_API_LISTEN=" + addr}})})
	must(c.StartMaster("master"))(t)
	awaitAPI(t, addr)
	token, workerToken := mw(t, c, "token", "create", "alice"), mw(t, c, "token", "create", "--role", "worker", "workers")

	run := exec.CommandContext(t.Context(), program)
	run.Env = append(tokenEnv(addr, token), "MW_WORKER_TOKEN="+strings.TrimSpace(workerToken), "HOME="+t.TempDir())
	run.Stdout, run.Stderr = t.Output(), t.Output()
	check(t, run.Run())
}

// buildProgram builds a command in the directory program with a workspace's library, and returns the binary's path.
func buildProgram(t *testing.T, workspace, name string) string {
	// With -trimpath, the build cache also serves a release that was extracted into a new directory.
	program := filepath.Join(t.TempDir(), name)
	build := exec.Command("go", "build", "-buildvcs=false", "-trimpath", "-ldflags", "-s -w", "-o", program, "./"+name)
	build.Dir, build.Env = "program", append(os.Environ(), "GOWORK="+workspace)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}
