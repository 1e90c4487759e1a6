package upgrade_test

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/internal/testing/upgrade"
	"github.com/mwqueue/mw/zkserver/reference"
)

// The Go library of the previous release works with the working tree's master, and the reverse. The application is
// internal/testing/upgrade/program/tokens, which uses only the HTTP API.
func TestInteropPreviousReleaseTokenLibrary(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	release := upgrade.Previous()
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
