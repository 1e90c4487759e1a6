package worker

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/account"
)

const systemShell = "/bin/sh"

// withScriptFile writes a command line of version 2 to a file, if it has its own interpreter or does not fit into an
// argument. It then returns a copy of the attempt that runs the file. The file is beside the result file, so that a
// container has it too, and it is removed with that directory.
func withScriptFile(a *attempt) (*attempt, error) {
	s := &a.spec
	if s.Version < 2 || s.Shell == "" || len(s.RunWith) == 0 && !shellsyntax.IsTooLong(s.Shell) {
		return a, nil
	}
	path := filepath.Join(filepath.Dir(a.result), "script")
	err := a.runAs().Do(func() error {
		_ = os.Remove(path) // The elements of a unit share the directory.
		return os.WriteFile(path, []byte(s.Shell), 0o600)
	})
	if err != nil {
		return nil, fmt.Errorf("write the script: %w", err)
	}
	script := *a
	script.spec.Shell, script.spec.Argv = "", workflow.ScriptArgv(s.RunWith, path)
	return &script, nil
}

// commandOf returns the executable and the arguments that run a task's command with the environment
// env in the directory dir. It first applies the task's PathPrefix to env, in place.
func commandOf(user *account.Account, s *task.Spec, env []string, dir string) (path string, argv []string, err error) {
	prependPath(env, s.PathPrefix)
	find := func(name string) (path string, err error) {
		if filepath.IsAbs(name) { // diagnoseStartError handles a missing file
			return name, nil
		}
		err = user.Do(func() (err error) {
			path, err = lookPath(user, name, lookupEnv(env, "PATH"), dir)
			return err
		})
		return path, err
	}
	findBash := func() (path string, err error) {
		if path, err = find("bash"); err != nil { // The task may have its own PATH.
			path = "/bin/bash"
			err = user.Do(func() error { return checkExecutable(user, path) })
		}
		return path, err
	}
	if s.Version >= 2 && len(s.Argv) == 0 {
		if path, err = findBash(); err != nil {
			return "", nil, fmt.Errorf("the command needs bash: install it on the worker or in the image, or set shell to sh: %w", err)
		}
		return path, slices.Concat(workflow.StrictBash, []string{"-c", "--", s.Shell}), nil
	}
	callsFunction := s.Version < 2 && shellsyntax.CallsExportedFunction(s.Shell, s.Argv, s.Env)
	if len(s.Argv) > 0 && !callsFunction {
		path, err = find(s.Argv[0])
		return path, s.Argv, err
	}
	shell := s.Interpreter
	if shell == "" && s.Schedule != "" {
		shell = s.Env["SHELL"] // as in a crontab
	}
	feature := ""
	switch {
	case len(s.Argv) > 0, shell == "" && callsFunction:
		feature = "an exported function"
	case shell == "" && shellsyntax.IsTooLong(s.Shell):
		feature = "a script that is too long to be checked"
	case shell == "":
		feature = shellsyntax.BashFeature(s.Shell, shellsyntax.Host{
			LacksProgram:  func(name string) bool { _, err := find(name); return err != nil },
			LacksVariable: func(name string) bool { return lookupEnv(env, name) == "" },
		})
	case shell != "sh":
		path, err = find(shell)
		if err != nil && s.Env[records.ImpliedShellVariable] != "" {
			return commandOf(user, withDefaultShell(*s), env, dir)
		}
		return path, append([]string{shell}, shellsyntax.Arguments(shell, s.Shell)...), err
	}
	if feature != "" {
		path, err = findBash()
		// Without --norc, bash reads ~/.bashrc if it appears to have been started by sshd.
		switch {
		case err == nil && len(s.Argv) > 0:
			return path, slices.Concat([]string{"bash", "--norc", "-c", `"$@"`, "bash"}, s.Argv), nil
		case err == nil:
			return path, append([]string{"bash", "--norc"}, shellsyntax.Arguments("bash", s.Shell)...), nil
		case callsFunction || !busyBoxSupports(feature):
			return "", nil, fmt.Errorf("the command needs bash (%s): install bash on the worker, or use --shell sh: %w", feature, err)
		}
	}
	return systemShell, append([]string{"sh"}, shellsyntax.Arguments("sh", s.Shell)...), nil
}

// withDefaultShell returns a spec for a machine or image that lacks the spec's shell. The command itself prints
// the warning, because a container has no other way to report it. The caller has applied the PathPrefix.
func withDefaultShell(s task.Spec) *task.Spec {
	const warning = `echo 'mw: warning: the shell that called mw is missing here, so the default shell runs this command; choose one with --shell' >&2; `
	s.Shell, s.Interpreter, s.Schedule, s.PathPrefix = warning+s.Shell, "", "", ""
	return &s
}

// prependPath puts the directories in prefix before the PATH in env.
func prependPath(env []string, prefix string) {
	for i, entry := range env {
		if path, ok := strings.CutPrefix(entry, "PATH="); ok && prefix != "" && path != prefix {
			env[i] = strings.TrimSuffix("PATH="+prefix+":"+path, ":")
		}
	}
}

// busyBoxSupports reports whether sh is BusyBox, as on Alpine Linux, and can replace bash for a
// feature. BusyBox implements the common features of bash, and fails visibly on most others.
func busyBoxSupports(feature string) bool {
	sh, err1 := os.Stat(systemShell)
	busyBox, err2 := os.Stat("/bin/busybox")
	return err1 == nil && err2 == nil && os.SameFile(sh, busyBox) && feature != "brace expansion" && feature != "(( ))"
}
