package worker_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

// Manually created tasks and assignments are run and recorded.
func TestRunsAssignedTasks(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "plain"), []byte("text"), 0o644); err != nil {
		t.Fatal(err)
	}
	startWorker(t, worker.Config{
		Coordinator: cfg, Slots: 4,
		Handlers: map[string]worker.Handler{
			"echo":  func(_ context.Context, t worker.Task) ([]byte, error) { return t.Payload, nil },
			"fails": func(context.Context, worker.Task) ([]byte, error) { return nil, errors.New("no luck") },
			"panic": func(context.Context, worker.Task) ([]byte, error) { panic("oh no") },
			"slow":  func(ctx context.Context, _ worker.Task) ([]byte, error) { <-ctx.Done(); return nil, context.Cause(ctx) },
		},
	})
	inst := p.instance("w1")

	tests := []struct {
		name, spec string
		status     task.Status
		exit       int
		stdout     string
		stderr     string
		err        string
		signal     string
	}{
		{name: "text", spec: "echo hi; exit 3", status: "failed", exit: 3, stdout: "hi\n"},
		{name: "shell", spec: `{"shell":"echo err >&2"}`, status: "done", stderr: "err\n"},
		{name: "argv", spec: `{"argv":["printf","%s|","a b","c"]}`, status: "done", stdout: "a b|c|"},
		{name: "empty", spec: "", status: "failed", exit: 126, err: "task: spec: empty command"},
		{name: "bad JSON spec", spec: `{"argv":"x"}`, status: "failed", exit: 126, err: "task: read spec: json"},
		{name: "control", spec: `{"control":"cancel","task":"task-0000000000"}`, status: "failed", exit: 126, err: "worker: a control task"},
		{name: "requires an unknown feature", spec: `{"shell":"true","requires":["requires","magic"]}`, status: "failed", exit: 126,
			err: `the task requires "magic", which this worker does not support`},
		{name: "not found", spec: `{"argv":["no-such-command"]}`, status: "failed", exit: 127, err: "no-such-command: command not found"},
		{name: "path not found", spec: `{"argv":["/no/such/file"]}`, status: "failed", exit: 127, err: "/no/such/file: no such file"},
		{name: "a directory", spec: `{"argv":["/tmp"]}`, status: "failed", exit: 126, err: "/tmp: is a directory"},
		{name: "not executable", spec: `{"argv":["./plain"],"dir":"` + dir + `"}`, status: "failed", exit: 126, err: "permission denied"},
		{name: "no such dir", spec: `{"shell":"true","dir":"/no/such/dir"}`, status: "failed", exit: 126, err: "has no directory /no/such/dir"},
		{name: "dir", spec: `{"shell":"pwd; ls","dir":"` + dir + `"}`, status: "done", stdout: dir + "\nplain\n"},
		{name: "signal", spec: "kill -SEGV $$", status: "failed", exit: 139, signal: "SIGSEGV"},
		{name: "timeout", spec: `{"argv":["sleep","1000"],"timeout":0.1}`, status: "timed_out", exit: 143, signal: "SIGTERM"},
		{name: "environment", spec: `{"shell":"echo $A $MW_ATTEMPT $MW_QUEUE $MW_NAME $MW_WORKER","name":"n","env":{"A":"1","MW_ATTEMPT":"99"}}`,
			status: "done", stdout: "1 1 default n " + inst + "\n"},
		{name: "handler", spec: `{"handler":"echo","payload":{"a":1}}`, status: "done", stdout: `{"a":1}`},
		{name: "handler fails", spec: `{"handler":"fails"}`, status: "failed", exit: 1, err: "no luck"},
		{name: "handler times out", spec: `{"handler":"slow","timeout":0.1}`, status: "timed_out", exit: 1, err: "worker: timed out"},
		{name: "no handler", spec: `{"handler":"nobody"}`, status: "failed", exit: 127, err: `this worker has no handler "nobody"`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			p := driver{t, p.s}
			id := p.submit(tt.spec)
			p.assign(inst, id, "")
			a, status := p.attempt(id, 1)
			if status != tt.status || string(a.Outcome) != string(tt.status) || a.Exit != tt.exit || a.Signal != tt.signal {
				t.Errorf("status %q, attempt %+v", status, a)
			}
			if string(a.Stdout) != tt.stdout || string(a.Stderr) != tt.stderr || !strings.HasPrefix(a.Error, tt.err) && !strings.Contains(a.Error, tt.err) {
				t.Errorf("stdout %q, stderr %q, error %q", a.Stdout, a.Stderr, a.Error)
			}
			if a.Worker != inst || a.Ended.Before(a.Started) {
				t.Errorf("attempt = %+v", a)
			}
			p.awaitGone(task.AssignmentPath(inst, id))
		})
	}
	t.Run("panic", func(t *testing.T) {
		p := driver{t, p.s}
		id := p.submit(`{"handler":"panic"}`)
		p.assign(inst, id, "")
		a, status := p.attempt(id, 1)
		if status != "failed" || a.Error != "panic: oh no" || !strings.Contains(string(a.Stderr), "worker_test.go") {
			t.Errorf("status %q, attempt %+v", status, a)
		}
	})
}

func TestNothingOfTheWorkersEnvironmentLeaks(t *testing.T) {
	t.Setenv("AWS_SECRET_ACCESS_KEY", "hunter2")
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg})
	inst := p.instance("w1")
	id := p.submit("tr '\\0' '\\n' </proc/$PPID/environ; env")
	p.assign(inst, id, `{"attempt":7}`)
	a, _ := p.attempt(id, 7)
	out := string(a.Stdout)
	if strings.Contains(out, "hunter2") || !strings.Contains(out, "PATH=") || !strings.Contains(out, "MW_ATTEMPT=7\n") {
		t.Errorf("environment:\n%s", out)
	}
}

func TestTheFenceIsTheAssignmentsZxid(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg})
	inst := p.instance("w1")
	var last int64
	for range 3 {
		// The task waits for this file, so that the test can read the assignment first.
		gate := filepath.Join(t.TempDir(), "gate")
		id := p.submit("echo $MW_FENCE; " + untilExists(gate))
		p.assign(inst, id, "")
		stat, _, err := p.s.Exists(t.Context(), task.AssignmentPath(inst, id))
		if err != nil {
			t.Fatal(err)
		}
		touch(t, gate)
		a, _ := p.attempt(id, 1)
		if got := string(a.Stdout); got != fmt.Sprintln(stat.Czxid) || stat.Czxid <= last {
			t.Errorf("MW_FENCE = %q, want %d, after %d", got, stat.Czxid, last)
		}
		last = stat.Czxid
	}
}

func TestAssignmentWithoutASlotIsHandedBack(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 1, StopGrace: time.Second})
	inst := p.instance("w1")
	up := filepath.Join(t.TempDir(), "up")
	long, short := p.submit("touch "+up+"; sleep 1000"), p.submit("echo hi")
	p.assign(inst, long, "")
	awaitFile(t, up)
	p.assign(inst, short, "")
	p.awaitGone(task.AssignmentPath(inst, short))
	if names, _, err := p.s.Children(t.Context(), task.Path(short)); err != nil || len(names) > 0 {
		t.Errorf("a task that was handed back has %v, %v", names, err)
	}
}

func TestRevokedTaskIsStoppedAndNotReported(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 1})
	inst := p.instance("w1")
	dir := t.TempDir()
	id := p.submit("trap 'touch " + dir + "/bye; exit 0' TERM; touch " + dir + "/up; sleep 1000 & wait")
	p.assign(inst, id, "")
	awaitFile(t, dir+"/up")
	p.revoke(inst, id)
	awaitFile(t, dir+"/bye")

	next := p.submit("echo next") // the slot is free again
	p.assign(inst, next, "")
	p.awaitStatus(inst, next)
	if names, _, err := p.s.Children(t.Context(), task.Path(id)); err != nil || len(names) > 0 {
		t.Errorf("a task that was taken away has %v, %v", names, err)
	}
}

// rename renames an assignment, as the master does when a task is cancelled.
func (p driver) rename(instance string, id task.ID) {
	p.t.Helper()
	_, err := p.s.Multi(p.t.Context(),
		coordinator.DeleteOp(task.AssignmentPath(instance, id), coordinator.AnyVersion),
		coordinator.CreateOp(task.CancelPath(instance, id), nil, coordinator.Persistent))
	if err != nil {
		p.t.Fatal(err)
	}
}

// A cancellation is recorded only after the command has died, and includes its output up to then.
func TestCancelledIsRecordedWhenTheCommandIsDead(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, trap     string
		grace, atLeast time.Duration
		signal, stdout string
	}{
		{name: "handles SIGTERM", trap: "echo stopping; exit 1", grace: time.Hour, stdout: "stopping\n"},
		{name: "ignores SIGTERM", grace: 300 * time.Millisecond, atLeast: 300 * time.Millisecond, signal: "SIGKILL"},
	} {
		t.Run(test.name, func(t *testing.T) {
			cfg, p := serverAndDriver(t)
			startWorker(t, worker.Config{Coordinator: cfg, Slots: 1, StopGrace: test.grace})
			inst := p.instance("w1")
			dir := t.TempDir()
			id := p.submit("trap '" + test.trap + "' TERM; echo $$ >" + dir + "/pid; mv " + dir + "/pid " + dir + "/up; while :; do sleep 0.01; done")
			p.assign(inst, id, "")
			awaitFile(t, dir+"/up")
			began := time.Now()
			p.rename(inst, id)
			a, status := p.attempt(id, 1)
			if status != task.StatusCancelled || a.Outcome != task.OutcomeCancelled || a.Signal != test.signal || string(a.Stdout) != test.stdout {
				t.Errorf("status %q, attempt %+v", status, a)
			}
			if took := time.Since(began); took < test.atLeast {
				t.Errorf("recorded after %v, the grace is %v", took, test.grace)
			}
			if pid, err := os.ReadFile(dir + "/up"); err != nil {
				t.Error(err)
			} else if _, err := os.Stat("/proc/" + strings.TrimSpace(string(pid))); err == nil {
				t.Error("the command is alive")
			}
		})
	}
}

func TestTaskCancelledBeforeItsStartIsNotStarted(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 1})
	inst := p.instance("w1")
	id := p.submit("true")
	if _, err := p.s.Create(t.Context(), task.CancelPath(inst, id), nil, coordinator.Persistent); err != nil {
		t.Fatal(err)
	}
	p.awaitGone(task.CancelPath(inst, id))
	names, _, err := p.s.Children(t.Context(), task.Path(id))
	if err != nil || !slices.Equal(names, []string{task.StatusName}) {
		t.Errorf("children of the task = %q (%v), want only the status", names, err)
	}
}

// A revoked command occupies its slot until it exits, and the worker's registration counts it as
// stopping.
func TestCancelledCommandIsCountedUntilItIsDead(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 2, StopGrace: 30 * time.Second})
	inst := p.instance("w1")
	up := filepath.Join(t.TempDir(), "up")
	gate := filepath.Join(t.TempDir(), "gate")
	id := p.submit("trap '' TERM; touch " + up + "; " + untilExists(gate))
	p.assign(inst, id, "")
	awaitFile(t, up)
	p.revoke(inst, id)
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	var counts []int
	for d := range p.s.FollowData(ctx, task.WorkerPath(inst)) {
		n := task.ParseRegistration(d.Bytes).Stopping
		if n == 1 {
			touch(t, gate)
		}
		if counts = append(counts, n); n == 0 && slices.Contains(counts, 1) {
			return
		}
	}
	t.Errorf("stopping = %v, want 1 and then 0", counts)
}

// An operator may write the status of a task that a worker is running.
func TestManualStatusIsKept(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg})
	inst := p.instance("w1")
	id := p.submit("exit 1")
	if _, err := p.s.Create(t.Context(), task.StatusPath(id), []byte("done"), coordinator.Persistent); err != nil {
		t.Fatal(err)
	}
	p.assign(inst, id, "")
	a, status := p.attempt(id, 1)
	if a.Outcome != task.OutcomeFailed || status != "done" {
		t.Errorf("status %q, attempt %+v", status, a)
	}
	p.awaitGone(task.AssignmentPath(inst, id))
}

// The out-of-memory killer sends SIGKILL. Only the killed command's task fails.
func TestKilledCommandFailsOnlyItsTask(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 2})
	inst, dir := p.instance("w1"), t.TempDir()
	other := p.submit("cd " + dir + "; touch up; until [ -e go ]; do sleep 0.01; done")
	p.assign(inst, other, "")
	awaitFile(t, dir+"/up")
	killed := p.submit("kill -KILL $$")
	p.assign(inst, killed, "")
	if a, status := p.attempt(killed, 1); status != task.StatusFailed || a.Signal != "SIGKILL" {
		t.Errorf("the killed command: status %q, attempt %+v", status, a)
	}
	if err := os.WriteFile(dir+"/go", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if a, status := p.attempt(other, 1); status != task.StatusDone {
		t.Errorf("the other command: status %q, attempt %+v", status, a)
	}
}

func TestDeletedRegistrationIsRecreated(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 1})
	inst := p.instance("w1")
	dir := t.TempDir()
	id := p.submit("touch " + dir + "/up; sleep 1000")
	p.assign(inst, id, `{"attempt":1}`)
	awaitFile(t, dir+"/up")
	if err := p.s.Delete(t.Context(), task.WorkerPath(inst), coordinator.AnyVersion); err != nil {
		t.Fatal(err)
	}
	next := p.instance("w1", inst)
	if a, status := p.attempt(id, 1); a.Outcome != task.OutcomeInterrupted || status != "" || a.Worker != inst {
		t.Errorf("status %q, attempt %+v", status, a)
	}
	p.assign(next, id, `{"attempt":2}`)
	p.revoke(next, id)
}

func TestTwoWorkersOnOneDirectory(t *testing.T) {
	dir := t.TempDir()
	startWorker(t, worker.Config{Dir: dir, Coordinator: coordinator.Config{Servers: []string{"127.0.0.1:1"}}})
	_, err := worker.New(worker.Config{Dir: dir})
	want := fmt.Sprintf("worker: %s is in use by another worker (process %d)", dir, os.Getpid())
	if err == nil || err.Error() != want {
		t.Errorf("New = %v, want %s", err, want)
	}
}

func TestRemovedDirectoryIsRecreated(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	dir := filepath.Join(t.TempDir(), "data")
	startWorker(t, worker.Config{Coordinator: cfg, Dir: dir})
	inst := p.instance("w1")
	for _, sub := range []string{"", "scratch", "output"} {
		if err := os.RemoveAll(filepath.Join(dir, sub)); err != nil {
			t.Fatal(err)
		}
		id := p.submit("echo hi; pwd >&2")
		p.assign(inst, id, "")
		a, status := p.attempt(id, 1)
		if status != "done" || string(a.Stdout) != "hi\n" || a.Error != "" || !strings.HasPrefix(string(a.Stderr), dir) {
			t.Errorf("without %q: status %q, attempt %+v", sub, status, a)
		}
		url := "http://" + a.Addr + "/output/" + string(id) + "/1/stdout"
		if code, text := get(t, url, ""); code != 200 || text != "hi\n" {
			t.Errorf("without %q: output = %d, %q", sub, code, text)
		}
	}
	if _, err := worker.New(worker.Config{Dir: dir}); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("another worker on the directory: %v, want it in use", err)
	}
}

// If a problem on the worker prevents a task from starting, the task is handed back and is not
// blamed.
func TestWorkerFaultHandsTaskBack(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	dir := filepath.Join(t.TempDir(), "data")
	startWorker(t, worker.Config{Coordinator: cfg, Dir: dir})
	inst := p.instance("w1")
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	id := p.submit("echo hi")
	for range 2 { // the second assignment arrives during the worker's backoff
		p.assign(inst, id, "")
		p.awaitGone(task.AssignmentPath(inst, id))
		if names, _, err := p.s.Children(t.Context(), task.Path(id)); err != nil || len(names) > 0 {
			t.Fatalf("a task that was handed back has %v, %v", names, err)
		}
	}
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	p.assign(inst, id, "")
	p.awaitStatus(inst, id) // reassigns the task until the backoff has passed
	if a, status := p.attempt(id, 1); status != "done" {
		t.Errorf("status %q, attempt %+v", status, a)
	}
}

// A task that kills its guard is blamed for the crash, and its assignment shows that it had
// started.
func TestSuspectIsMarkedAndCharged(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 2})
	inst := p.instance("w1")
	dir := t.TempDir()
	id := p.submit("touch " + dir + "/up; while [ ! -e " + dir + "/go ]; do sleep 0.05; done; kill -9 $PPID; sleep 1000")
	began := time.Now().UnixMilli()
	p.assign(inst, id, `{"attempt":3,"lost":2}`)
	awaitFile(t, dir+"/up")
	data, _, err := p.s.Get(t.Context(), task.AssignmentPath(inst, id))
	if a := task.ParseAssignment(data); err != nil || !a.Alone || a.Started < began || a.Attempt != 3 || a.Lost != 2 {
		t.Errorf("assignment of the running task = %s, %v", data, err)
	}
	if err := os.WriteFile(dir+"/go", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if a, status := p.attempt(id, 3); a.Outcome != task.OutcomeLost || status != "" {
		t.Errorf("status %q, attempt %+v", status, a)
	}
	if data, _, err := p.s.Get(t.Context(), task.WorkerPath(inst)); err != nil || !task.ParseRegistration(data).Marks || !strings.Contains(string(data), `"knows":["requires"`) {
		t.Errorf("registration = %s, %v", data, err)
	}
}

// If an assignment carries the spec, the worker does not read the task znode.
func TestSpecInTheAssignmentIsRun(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg})
	inst := p.instance("w1")
	id := p.submit("echo from the task")
	for n, spec := range []string{`"echo from the assignment"`, `{"argv":["echo","from the assignment"]}`, `""`} {
		p.assign(inst, id, fmt.Sprintf(`{"attempt":%d,"spec":%s}`, n+1, spec))
		want := "from the assignment\n"
		if spec == `""` {
			want = "from the task\n"
		}
		if a, _ := p.attempt(id, n+1); string(a.Stdout) != want {
			t.Errorf("with the spec %s: %+v", spec, a)
		}
	}
}

// An out-of-range attempt number is treated as missing.
func TestOutOfRangeAttemptNumberIsIgnored(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg})
	inst := p.instance("w1")
	id := p.submit("echo hi")
	huge := task.AttemptPath(id, math.MaxInt)
	if _, err := p.s.Create(t.Context(), huge, []byte("lost"), coordinator.Persistent); err != nil {
		t.Fatal(err)
	}
	p.assign(inst, id, `{"attempt":9223372036854775807}`)
	if _, status := p.attempt(id, 1); status != "done" {
		t.Errorf("status %q", status)
	}
}

func TestManyConcurrentTasks(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{
		Coordinator: cfg, Slots: 100,
		Handlers: map[string]worker.Handler{"nop": func(context.Context, worker.Task) ([]byte, error) { return nil, nil }},
	})
	inst := p.instance("w1")
	const n = 300
	var ids []task.ID
	for range n / 100 {
		var ops []coordinator.Op
		for range 100 {
			ops = append(ops, coordinator.CreateOp(task.PathPrefix, []byte(`{"handler":"nop"}`), coordinator.Sequential))
		}
		made, err := p.s.Multi(t.Context(), ops...)
		if err != nil {
			t.Fatal(err)
		}
		ops = nil
		for _, m := range made {
			id := task.ID(filepath.Base(m.Path))
			ids = append(ids, id)
			ops = append(ops, coordinator.CreateOp(task.AssignmentPath(inst, id), nil, coordinator.Persistent))
		}
		if _, err := p.s.Multi(t.Context(), ops...); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range ids {
		if status := p.awaitStatus(inst, id); status != "done" {
			t.Fatalf("%s ended %q", id, status)
		}
	}
}
