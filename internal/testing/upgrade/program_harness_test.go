package upgrade_test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/internal/testing/upgrade"
)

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

// install atomically replaces the binary at the given path with a copy of the given program. The
// old binary may be running.
func install(t *testing.T, program, at string) {
	t.Helper()
	content := must(os.ReadFile(program))(t)
	// Block forks while the file is open for writing. A child that another test forks would inherit
	// the open file until its exec, and running the file would then fail with "text file busy":
	// https://go.dev/issue/22315.
	syscall.ForkLock.RLock()
	err := os.WriteFile(at+".new", content, 0o755)
	syscall.ForkLock.RUnlock()
	check(t, err)
	check(t, os.Rename(at+".new", at))
}

// holdAddress reserves a loopback address until the test ends.
func holdAddress(t *testing.T) string {
	held := must(clustertest.HoldAddress())(t)
	t.Cleanup(held.Release)
	return held.String()
}

// awaitAPI waits until a master serves the API.
func awaitAPI(t *testing.T, addr string) {
	await(t, "the API", func() bool {
		response, err := http.Get("http://" + addr + "/v1/openapi.json")
		if err != nil {
			return false
		}
		defer response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
}
