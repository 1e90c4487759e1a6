package worker_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

// injectAccounts replaces the programs with which the worker looks up accounts.
func injectAccounts(t *testing.T) {
	bin := t.TempDir()
	getent := `#!/bin/sh
case $1:$2 in
passwd:ann | passwd:54001) echo ann:x:54001:54001::/home/ann:/bin/sh ;;
passwd:bob) echo bob:x:54002:54002::/home/bob:/bin/sh ;;
passwd:guest) echo guest:x:54003:54003::/:/bin/sh ;;
passwd:mw-carol) echo mw-carol:x:54004:54004::/:/bin/sh ;;
passwd:root) echo root:x:0:0::/root:/bin/sh ;;
passwd:daemon) echo daemon:x:1:1::/:/bin/sh ;;
*) exit 2 ;;
esac`
	if err := errors.Join(os.WriteFile(filepath.Join(bin, "getent"), []byte(getent), 0o700), os.WriteFile(filepath.Join(bin, "id"), []byte("#!/bin/sh\necho 54100"), 0o700)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
}

func TestCommandsRunAsTheirVerifiedOwners(t *testing.T) {
	dir := traversableDir(t)
	injectAccounts(t)
	cfg, p := serverAndDriver(t)
	data := filepath.Join(dir, "w1")
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 2, Dir: data, RunAsOwner: true})
	startWorker(t, worker.Config{Coordinator: cfg, Name: "w2", Dir: filepath.Join(dir, "w2"), RunAsOwner: true, RunAs: "guest"})
	strict, lenient := p.instance("w1"), p.instance("w2")
	key, err := new(seal.KeyCache).Ensure(t.Context(), p.s)
	if err != nil {
		t.Fatal(err)
	}
	sealed := func(owner, shell string) task.Spec {
		return key.Seal(task.Spec{Owner: owner, Shell: shell, Stdin: []byte("in ")}, nil, seal.TokenID{})
	}
	start := func(instance string, spec task.Spec) task.ID {
		id := p.submit(string(spec.Encode()))
		p.assign(instance, id, "")
		return id
	}

	const who = `cat /dev/stdin; test -O . -a -w $MW_REPORT && echo >$MW_RESULT && echo $USER $HOME $(id -u) $(id -G)`
	moved := sealed("ann", "true")
	moved.Shell = who
	for _, tc := range []struct {
		instance string
		spec     task.Spec
		want     string // in the output or the error
	}{
		{strict, sealed("ann", who), "in ann /home/ann 54001 54001 54100\n"},
		{strict, sealed("bob", who), "in bob /home/bob 54002 54002 54100\n"},
		{strict, sealed("root", who), "root is a system account"},
		{strict, sealed("daemon", who), "daemon is a system account"},
		{strict, sealed("54001", who), "no account named 54001"},
		{lenient, sealed("eve", who), "no account named eve"},
		{strict, task.Spec{Owner: "ann", Shell: who}, "no verified owner"},
		{lenient, task.Spec{Owner: "ann", Shell: who}, "guest / 54003 54003 54100\n"},
		{lenient, sealed("guest", who), "also its --run-as user"},
		{lenient, moved, "owner cannot be verified"},
	} {
		a, _ := p.attempt(start(tc.instance, tc.spec), 1)
		if !strings.Contains(string(a.Stdout)+a.Error, tc.want) || (a.Outcome == task.OutcomeDone) != strings.HasSuffix(tc.want, "\n") {
			t.Errorf("task of %s: %s with output %q %q and error %q, want %q", tc.spec.Owner, a.Outcome, a.Stdout, a.Stderr, a.Error, tc.want)
		}
	}

	finished := start(strict, sealed("ann", "echo private; echo private >file"))
	p.attempt(finished, 1)
	first := start(strict, key.Seal(task.Spec{Owner: "ann", Name: "first", Shell: "echo result >$MW_RESULT"}, nil, seal.TokenID{}))
	p.attempt(first, 1)
	step := key.Seal(task.Spec{Owner: "ann", Shell: "cat $MW_STEPS/first", StepOf: finished, After: []task.After{{Task: first}}}, nil, seal.TokenID{})
	if a, _ := p.attempt(start(strict, step), 1); string(a.Stdout) != "result\n" {
		t.Errorf("ann's step read %q from $MW_STEPS: %s%s", a.Stdout, a.Stderr, a.Error)
	}
	running := start(strict, sealed("ann", "echo private >live; echo $$ >pid.new; mv pid.new pid; exec sleep 600"))
	var pid []string
	for deadline := testContext(t); len(pid) == 0 && deadline.Err() == nil; {
		pid, _ = filepath.Glob(filepath.Join(data, "scratch", "*", "pid"))
		p.s.Exists(deadline, "/") // paces the loop
	}
	stored, _ := filepath.Glob(filepath.Join(data, "output", "*"+string(finished)+"*"))
	if len(pid) != 1 || len(stored) != 2 {
		t.Fatalf("found the files %q and %q", pid, stored)
	}
	number, _ := os.ReadFile(pid[0])
	shell := fmt.Sprintf("cat %s/file %s %s/live /proc/%s/environ", stored[0], stored[1], filepath.Dir(pid[0]), strings.TrimSpace(string(number)))
	if a, _ := p.attempt(start(strict, sealed("bob", shell)), 1); len(a.Stdout) > 0 || strings.Count(string(a.Stderr), "ermission denied") != 4 {
		t.Errorf("bob's task read ann's data: %q, %s", a.Stdout, a.Stderr)
	}
	p.revoke(strict, running)
}
