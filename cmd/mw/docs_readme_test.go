package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/zkserver/reference"
)

var readmePath = filepath.Join("..", "..", "README.md")

// The commands above the quick start build and test mw, so CI runs them, as stages of its own.
func TestCIRunsTheFirstCommandsOfTheReadme(t *testing.T) {
	introduction, _ := readmeParts(t)
	ci, err := os.ReadFile(filepath.Join("..", "..", ".ci", "run"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(shellScript(t, introduction)) {
		command, _, _ := strings.Cut(line, "#")
		target, isMake := strings.CutPrefix(strings.TrimSpace(command), "make ")
		if !isMake || !strings.Contains(string(ci), "\nstage "+target+"\n") {
			t.Errorf(".ci/run does not run %q", command)
		}
	}
}

// TestInteropReadme follows the README from the quick start to the end, in one shell and without changing a command.
// It therefore runs on a server, a master and workers. TestInteropPreviousReleaseManual runs the examples on "mw dev".
// The libraries come from a clone of the last commit. The test needs Python with venv, Node.js and the npm registry.
func TestInteropReadme(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	_, examples := readmeParts(t)
	clone := cloneWithBinary(t)

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	const stopJobs = "trap 'kill $(jobs -p); wait' EXIT\n"
	shell := exec.CommandContext(ctx, "bash", "-ec", stopJobs+shellScript(t, examples))
	shell.Dir = clone
	shell.Env = append(os.Environ(), privateQueueVariables(t)...)
	shell.Env = append(shell.Env, localModuleVariables(t, clone)...)
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	shell.Cancel = func() error { return syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }
	var stdout, stderr strings.Builder
	shell.Stdout, shell.Stderr = &stdout, &stderr
	if err := shell.Run(); err != nil {
		t.Fatalf("%v\nstdout:\n%s\nstderr:\n%s", err, &stdout, &stderr)
	}

	rest := stdout.String()
	for _, want := range []string{
		`hi`, `3 on w1-\w+`, `15 on w2-\w+`, `attempt 1  lost on w1-.*`, `attempt 2  done on w2-.*`,
		`.*\b100`, `3\n\[1, 2\]`, `3`, `hello world`,
	} {
		match := regexp.MustCompile(`(?m)^` + want + `$`).FindStringIndex(rest)
		if match == nil {
			t.Fatalf("the output lacks %#q, or has it too early:\n%s", want, &stdout)
		}
		rest = rest[match[1]:]
	}
	for _, want := range []string{"worker died", "2 files written to archive"} {
		if !strings.Contains(stderr.String(), want) {
			t.Errorf("stderr lacks %q:\n%s", want, &stderr)
		}
	}
}

// readmeParts returns the README's text before and after the heading of the quick start.
func readmeParts(t *testing.T) (introduction, examples string) {
	t.Helper()
	text, err := os.ReadFile(readmePath)
	if err != nil {
		t.Fatal(err)
	}
	introduction, examples, _ = strings.Cut(string(text), "\n## Quick start\n")
	return introduction, examples
}

// shellScript joins the sh blocks of a text. Any other block is saved under the name that the line before it gives.
func shellScript(t *testing.T, text string) string {
	t.Helper()
	block := regexp.MustCompile("(?s)([^\n]*)\n\n```(\\w+)\n(.*?)```")
	fileName := regexp.MustCompile("^Save this \\w+ as `(.+?)`")
	var script strings.Builder
	for _, chunk := range strings.SplitAfter(text, "\n```\n") {
		found := block.FindStringSubmatch("\n" + chunk)
		if found == nil {
			continue
		}
		instruction, language, code := found[1], found[2], found[3]
		if language == "sh" {
			script.WriteString(code)
		} else if name := fileName.FindStringSubmatch(instruction); name != nil {
			script.WriteString("cat > " + name[1] + " <<'END_OF_FILE'\n" + code + "END_OF_FILE\n")
		} else {
			t.Fatalf("the README does not name the file of this block:\n%s", code)
		}
	}
	if script.Len() == 0 {
		t.Fatal("this part of the README has no commands")
	}
	return script.String()
}

// cloneWithBinary clones the repository, and adds bin/mw as "make demo" would.
func cloneWithBinary(t *testing.T) string {
	t.Helper()
	clone := filepath.Join(t.TempDir(), "mw")
	prepare := exec.Command("sh", "-ec", `git clone --quiet --no-tags . "$0"; mkdir "$0/bin"; cp bin/mw "$0/bin"`, clone)
	prepare.Dir = filepath.Join("..", "..")
	if output, err := prepare.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	return clone
}

// privateQueueVariables moves the default ports and directories, so that the test cannot reach another queue.
func privateQueueVariables(t *testing.T) []string {
	t.Helper()
	hold := func() string {
		address, err := clustertest.HoldAddress()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(address.Release)
		return address.String()
	}
	server, api := hold(), hold()
	return []string{
		"MW_SERVERS=" + server, "MW_SERVER_LISTEN=" + server, "MW_DEV_LISTEN=" + server,
		"MW_MASTER_API_LISTEN=" + api, "MW_DEV_API_LISTEN=" + api,
		"MW_ACCESS=none", "MW_DATA=" + t.TempDir(), "TMPDIR=" + t.TempDir(),
		"MW_CONNECT_TIMEOUT=1m", // a background server may start slowly
	}
}

// localModuleVariables makes "go get" take mw from the clone, and other modules from this machine's module cache
// if it has them. The downloads go into a temporary cache.
func localModuleVariables(t *testing.T, clone string) []string {
	t.Helper()
	output, err := exec.Command("go", "env", "GOMODCACHE", "GOPROXY").Output()
	if err != nil {
		t.Fatal(err)
	}
	cache, proxies, _ := strings.Cut(strings.TrimSpace(string(output)), "\n")
	return []string{
		"GOMODCACHE=" + t.TempDir(), "GOFLAGS=" + os.Getenv("GOFLAGS") + " -modcacherw",
		"GOPROXY=file://" + cache + "/cache/download," + proxies, "GOSUMDB=off", "GOPRIVATE=github.com/mwqueue",
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://" + clone + ".insteadOf", "GIT_CONFIG_VALUE_0=https://github.com/mwqueue/mw",
	}
}
