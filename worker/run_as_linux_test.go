package worker_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

const asNobody = "64123:64124" // a user and group that do not exist on this machine

// traversableDir returns a temporary directory that other users can traverse. It skips the test
// unless it runs as root.
func traversableDir(t *testing.T) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("not tested: only root can run commands as another user")
	}
	dir, err := os.MkdirTemp("/tmp", "mwtest") // TMPDIR may be below a private directory
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o711); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestAnotherUserInheritsPassEnv(t *testing.T) {
	dir := traversableDir(t)
	t.Setenv("DATABASE_URL", "db")
	t.Setenv("LOGNAME", "root")
	t.Setenv("TMPDIR", t.TempDir()) // only root can write to it
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Dir: filepath.Join(dir, "data"), RunAs: asNobody, PassEnv: []string{"*"}})
	id := p.submit("echo $DATABASE_URL $HOME $USER $LOGNAME $TMPDIR")
	p.assign(p.instance("w1"), id, "")
	if a, _ := p.attempt(id, 1); string(a.Stdout) != "db / 64123 64123\n" {
		t.Errorf("stdout %q, want the worker's variable and the account's own; stderr %q", a.Stdout, a.Stderr)
	}
}

func TestCommandsRunAsAnotherUser(t *testing.T) {
	dir := traversableDir(t)
	secret, data := filepath.Join(dir, "secret"), filepath.Join(dir, "data")
	if err := os.WriteFile(secret, []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("MW_TEST_SECRET", "secret")
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{
		Coordinator: cfg, Slots: 4, Dir: data, RunAs: asNobody, Handlers: map[string]worker.Handler{"h": writeResult},
		Env: []string{"PATH=" + os.Getenv("PATH"), "HOME=/root", "MW_ACCESS=" + secret, "CREDENTIALS_DIRECTORY=" + dir},
	})
	inst := p.instance("w1")
	run := func(spec string, args ...any) task.Attempt {
		t.Helper()
		id := p.submit(fmt.Sprintf(spec, args...))
		p.assign(inst, id, "")
		a, _ := p.attempt(id, 1)
		return a
	}

	a := run(`{"stdin":"typed\n","shell":"id -u; id -G; echo $HOME $USER $LOGNAME; cat /dev/stdin; grep -c '^Cap[IPEA].*:.0*$' /proc/self/status; ls /proc/self/fd | wc -l; test -w $MW_REPORT; echo $?; echo result >$MW_RESULT.new && mv $MW_RESULT.new $MW_RESULT; echo $MW_ACCESS$CREDENTIALS_DIRECTORY >/dev/stdout"}`)
	if want := "64123\n64124\n/ 64123 64123\ntyped\n4\n4\n0\n\n"; string(a.Stdout) != want || string(a.Result) != "result\n" {
		t.Errorf("stdout %q, want %q; stderr %q, result %q", a.Stdout, want, a.Stderr, a.Result)
	}

	a = run(`{"after":[{"task":"task-0000000000"}],"shell":"cat $MW_AFTER/*; cat %[1]s %[2]s/store %[2]s/instances /proc/%[3]d/environ; ls %[2]s %[2]s/output %[2]s/scratch; touch ../x; true"}`, secret, data, os.Getpid())
	if denied := strings.Count(string(a.Stderr), "ermission denied"); string(a.Stdout) != "result\n" || denied != 8 {
		t.Errorf("stdout %q; %d of 8 accesses were denied: %s", a.Stdout, denied, a.Stderr)
	}

	a = run(`{"shell":"ln -s %s $MW_RESULT; mkdir -p a/b; touch a/b/c; chmod 0 a/b a .; true"}`, secret)
	if len(a.Result) > 0 || a.Files != 1 || a.Outcome != task.OutcomeFailed {
		t.Errorf("attempt with a symlink as its result: %+v", a)
	}
	left, err := filepath.Glob(filepath.Join(data, "scratch", "*", "*"))
	if text, readErr := os.ReadFile(secret); err != nil || len(left) > 0 || readErr != nil || string(text) != "secret" {
		t.Errorf("left: %v, %v; the file has %q, %v", left, err, text, readErr)
	}

	if a := run(`{"handler":"h"}`); string(a.Result) != "by a function" {
		t.Errorf("Go handler's result = %q, error %s", a.Result, a.Error)
	}

	if err := os.Chmod(data, 0o700); err != nil { // an operator tightens the permissions
		t.Fatal(err)
	}
	id := p.submit(`{"argv":["true"]}`)
	p.assign(inst, id, "")
	p.awaitGone(task.AssignmentPath(inst, id))
	if attempts, _, err := p.s.Children(t.Context(), task.Path(id)); err != nil || len(attempts) > 0 {
		t.Errorf("the worker cannot run commands, and the task has %v, %v", attempts, err)
	}
}

func writeResult(_ context.Context, t worker.Task) ([]byte, error) {
	return nil, os.WriteFile(t.ResultFile(), []byte("by a function"), 0o600)
}

func TestWarnsWhenCommandsCanReadKey(t *testing.T) {
	dir := traversableDir(t)
	closed, open := filepath.Join(dir, "closed"), filepath.Join(dir, "open")
	if err := errors.Join(os.WriteFile(closed, nil, 0o600), os.WriteFile(open, nil, 0o600), os.Chmod(open, 0o644)); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		runAs, key, want string
	}{
		{"", closed, "commands can read"},
		{asNobody, closed, ""},
		{asNobody, open, "the run-as user can read"},
		{"", "", ""},
	} {
		var log bytes.Buffer
		w, err := worker.New(worker.Config{
			Dir: filepath.Join(dir, "data"), RunAs: tt.runAs, KeyFile: tt.key, Guard: []string{os.Args[0], "guard"}, Log: zerolog.New(&log),
		})
		if err != nil {
			t.Fatal(err)
		}
		w.Close()
		if said := log.Len() > 0; said != (tt.want != "") || !strings.Contains(log.String(), tt.want) {
			t.Errorf("%+v: %s", tt, &log)
		}
	}
}

func TestInvalidRunAsConfig(t *testing.T) {
	dir := traversableDir(t)
	theirs, program := filepath.Join(dir, "theirs"), filepath.Join(dir, "program")
	if err := errors.Join(os.Mkdir(theirs, 0o711), os.Chown(theirs, 64123, 64124), os.WriteFile(program, nil, 0o700)); err != nil {
		t.Fatal(err)
	}
	for want, cfg := range map[string]worker.Config{
		"no user no-such": {RunAs: "no-such"},
		"could replace the worker's files in " + theirs:             {RunAs: asNobody, Dir: filepath.Join(theirs, "data")},
		"handler h: user 64123 cannot execute it: " + program:       {RunAs: asNobody, Programs: map[string]string{"h": program}},
		"could replace the worker's files in " + theirs + ": chown": {RunAs: asNobody, Keep: theirs},
	} {
		if cfg.Dir == "" {
			cfg.Dir = filepath.Join(dir, "data")
		}
		cfg.Guard = []string{os.Args[0], "guard"}
		w, err := worker.New(cfg)
		if err == nil {
			w.Close()
		}
		if !errors.Is(err, worker.ErrRunAs) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
