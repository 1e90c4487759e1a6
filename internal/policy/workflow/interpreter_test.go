package workflow

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
)

func scriptArgvOf(t *testing.T, script, path string) []string {
	t.Helper()
	spec := task.Spec{Version: 2, Shell: script}
	if err := chooseInterpreter(&spec); err != nil {
		t.Fatal(err)
	}
	return ScriptArgv(spec.RunWith, path)
}

func TestOnlyShellsGetOptions(t *testing.T) {
	for line, want := range map[string]string{
		"/bin/bash --login -x":                     "/bin/bash|--login|-eo|pipefail|-x",
		"/bin/bash --rcfile rc -":                  "/bin/bash|--rcfile|rc|-eo|pipefail|-",
		"/usr/bin/env -S -u X 'A=b  c' zsh -f":     "/usr/bin/env|-S -u X 'A=b  c' zsh|-eo|pipefail|-f",
		"/usr/bin/env -Sbash -u":                   "/usr/bin/env|-Sbash|-eo|pipefail|-u",
		"/usr/bin/env -S timeout 5m mksh":          "/usr/bin/env|-S timeout 5m mksh|-eo|pipefail",
		"/bin/busybox sh":                          "/bin/busybox|sh|-eo|pipefail",
		"/opt/bash-5.2":                            "/opt/bash-5.2|-eo|pipefail",
		"/usr/bin/env python3":                     "/usr/bin/env|python3",
		"/usr/bin/env fish":                        "/usr/bin/env|fish",
		"/usr/bin/awk -f":                          "/usr/bin/awk|-f",
		"/usr/bin/env -S uv run --with sh --quiet": "/usr/bin/env|-S uv run --with sh --quiet",
	} {
		if got := strings.Join(scriptArgvOf(t, "#!"+line+"\nwork", "file"), "|"); got != want+"|file" {
			t.Errorf("#!%s: got %s, want %s|file", line, got, want)
		}
	}
}

func TestShellsStopAtTheFirstFailure(t *testing.T) {
	lines := []string{
		"/bin/bash", "/bin/bash -x", "/bin/bash -", "/bin/bash --norc -u", "/usr/bin/env bash", "/usr/bin/env -S bash -u",
		"/bin/sh", "/bin/sh -eu", "/bin/sh -", "/usr/bin/env sh", "/usr/bin/env -S A=b sh -u",
	}
	for _, shell := range []string{"dash", "zsh", "ksh", "ksh93", "mksh"} {
		if path, err := exec.LookPath(shell); err == nil {
			lines = append(lines, path)
		} else {
			t.Logf("%s is not installed; not tested: its scripts", shell)
		}
	}
	run := func(line, body string) (output string, ok bool) {
		script, path := "#!"+line+"\n"+body, filepath.Join(t.TempDir(), "script")
		if err := os.WriteFile(path, []byte(script), 0o600); err != nil {
			t.Fatal(err)
		}
		argv := scriptArgvOf(t, script, path)
		out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
		return strings.ReplaceAll(string(out), path, "FILE"), err == nil
	}
	for _, line := range lines {
		if out, ok := run(line, "\nno-such-program\necho reached"); ok || strings.Contains(out, "reached") || !strings.Contains(out, "3") {
			t.Errorf("#!%s printed %q, want only an error in line 3", line, out)
		}
		if out, ok := run(line, "set +e\nfalse\necho $# reached"); !ok || !slices.Contains(strings.Split(out, "\n"), "0 reached") {
			t.Errorf("#!%s with set +e printed %q", line, out)
		}
		_, hasPipefail := run(line, "set -o pipefail")
		if _, ok := run(line, "false | cat"); ok == hasPipefail {
			t.Errorf("#!%s: a failed pipeline succeeds = %v, but the shell has pipefail = %v", line, ok, hasPipefail)
		}
	}
	if out, ok := run("/bin/bash +e", "false\ntrue"); !ok {
		t.Errorf("#!/bin/bash +e has stopped: %q", out)
	}
}
