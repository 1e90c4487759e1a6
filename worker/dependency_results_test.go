package worker_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

// A task receives the results of its dependencies, including those that have moved to the history.
func TestTaskReceivesDependencyResults(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 1, Handlers: map[string]worker.Handler{
		"list": func(_ context.Context, t worker.Task) ([]byte, error) {
			files, err := os.ReadDir(t.After)
			return []byte(files[0].Name()), err
		},
	}})
	inst := p.instance("w1")
	for _, spec := range []string{`printf one >$MW_RESULT; exit 1`, `echo ${MW_AFTER-nothing before}`} {
		id := p.submit(spec)
		p.assign(inst, id, "")
		p.attempt(id, 1)
	}
	past := task.ParseHistory(1, nil)
	for n, last := range map[task.Seq]task.Attempt{
		256: {Result: task.Tail("old")},
		257: {Result: task.Tail(strings.Repeat("long", 1000))}, // too long for the history
	} {
		past.Add(task.Finished{ID: n.TaskID(), Status: task.StatusDone, Attempts: 1, Last: last})
	}
	for _, node := range []struct {
		path string
		data []byte
	}{{task.HistoryPath, nil}, {task.HistoryBlockPath(1), past.Encode()}} {
		if _, err := p.s.Create(t.Context(), node.path, node.data, coordinator.Persistent); err != nil {
			t.Fatal(err)
		}
	}
	const after = `"after":[{"task":"task-0000000000","if":"failed"},{"task":"task-0000000001"},{"task":"task-0000000256"},{"task":"task-0000000258","if":"any"}]`
	for spec, want := range map[string]string{
		`{"shell":"cd $MW_AFTER && grep -c '' * ; cat *",` + after + `}`: "task-0000000000:1\ntask-0000000001:0\ntask-0000000256:1\noneold",
		`{"handler":"list",` + after + `}`:                               "task-0000000000",
	} {
		id := p.submit(spec)
		p.assign(inst, id, "")
		if a, _ := p.attempt(id, 1); string(a.Stdout) != want {
			t.Errorf("%s finds\n%s, want\n%s (%s)", spec, a.Stdout, want, a.Error)
		}
	}
	cleanup := p.submit(`{"shell":"ls $MW_AFTER","finally":true,"after":[{"task":"task-0000000257","if":"any"}]}`)
	p.assign(inst, cleanup, "")
	if a, status := p.attempt(cleanup, 1); status != task.StatusDone || !strings.HasSuffix(a.Warning, "task 257, because that result was missing") {
		t.Errorf("the finally step is %s with the warning %q", status, a.Warning)
	}
	for missing, why := range map[string]string{"task-0000000000": "no successful retry", "task-0000000257": "it had 4000 bytes", "task-0000000258": "has left the history"} {
		id := p.submit(`{"shell":"true","after":[{"task":"` + missing + `"}]}`)
		p.assign(inst, id, "")
		if a, status := p.attempt(id, 1); status != task.StatusFailed || !strings.Contains(a.Error, missing) || !strings.Contains(a.Error, why) {
			t.Errorf("the dependent of %s is %s with the error %q", missing, status, a.Error)
		}
	}
}

func TestInvalidResultFailsTask(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 1})
	inst := p.instance("w1")
	tests := []struct {
		name, command string
		status        task.Status
		bytes         int
		err           string
	}{
		{name: "maximum length", command: `head -c 65536 /dev/zero >$MW_RESULT`, status: "done", bytes: 65536},
		{name: "too long", command: `head -c 65537 /dev/zero >$MW_RESULT`, status: "failed", err: "the result is 65537 bytes, over the limit of 65536"},
		{name: "a directory", command: `mkdir $MW_RESULT`, status: "failed", err: "not a regular file"},
		{name: "a link", command: `ln -s /etc/passwd $MW_RESULT`, status: "failed", err: "cannot read"},
		{name: "a pipe", command: `mkfifo $MW_RESULT`, status: "failed", err: "not a regular file"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			p := driver{t, p.s}
			id := p.submit(tt.command)
			p.assign(inst, id, "")
			a, status := p.attempt(id, 1)
			if status != tt.status || len(a.Result) != tt.bytes || !strings.Contains(a.Error, tt.err) {
				t.Errorf("got %s with %d bytes and error %q, want %s, %d and %q", status, len(a.Result), a.Error, tt.status, tt.bytes, tt.err)
			}
		})
	}
}

// A retry that succeeded provides the result of its failed original.
func TestDependentReceivesTheResultOfARetry(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 1})
	inst := p.instance("w1")
	var last task.Attempt
	for _, spec := range []string{
		`printf bad >$MW_RESULT; exit 1`,
		`{"shell":"printf good >$MW_RESULT","retry_of":"task-0000000000"}`,
		`{"shell":"cd $MW_AFTER; grep -H '' *","after":[{"task":"task-0000000000"}]}`,
	} {
		id := p.submit(spec)
		p.assign(inst, id, "")
		last, _ = p.attempt(id, 1)
	}
	if want := "task-0000000000:good\n"; string(last.Stdout) != want {
		t.Errorf("the dependent found %q, want %q (%s)", last.Stdout, want, last.Error)
	}
}

func TestResultOfAnAllowedFailureCausesAWarning(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 1})
	inst := p.instance("w1")
	for _, tt := range []struct {
		spec  string
		warns bool
	}{
		{spec: `{"shell":"printf half >$MW_RESULT; exit 1","allow_failure":true,"step_of":"task-0000000099"}`},
		{spec: `{"shell":"true","after":[{"task":"task-0000000000"}]}`, warns: true},
		{spec: `{"shell":"true","after":[{"task":"task-0000000000","if":"failed"}]}`},
	} {
		id := p.submit(tt.spec)
		p.assign(inst, id, "")
		if a, _ := p.attempt(id, 1); strings.Contains(a.Warning, "may be incomplete") != tt.warns {
			t.Errorf("%s has the warning %q and the error %q", tt.spec, a.Warning, a.Error)
		}
	}
}

// Go handlers reuse the directories, whatever an earlier handler has left in them.
func TestHandlerSeesOnlyItsOwnDependencies(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	list := func(_ context.Context, t worker.Task) (out []byte, err error) {
		for _, dir := range []string{t.After, t.Steps} {
			files, _ := os.ReadDir(dir)
			for _, f := range files {
				data, _ := os.ReadFile(dir + "/" + f.Name())
				out = append(out, f.Name()+"="+string(data)+" "...)
			}
		}
		if t.Name == "untidy" {
			err = errors.Join(os.MkdirAll(t.After+"/a/b", 0o700), os.RemoveAll(t.Steps))
		}
		return out, errors.Join(err, t.SetResult([]byte(t.Name)))
	}
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 1, Handlers: map[string]worker.Handler{"list": list}})
	inst, spec, want := p.instance("w1"), task.Spec{Handler: "list", StepOf: "task-0000000099"}, ""
	for _, name := range []string{"first", "second", "untidy", "fourth", "fifth"} {
		spec.Name, spec.Step = name, name
		id := p.submit(string(spec.Encode()))
		p.assign(inst, id, "")
		if a, status := p.attempt(id, 1); status != task.StatusDone || string(a.Stdout) != want {
			t.Fatalf("%s is %s (%s) and finds %q, want %q", name, status, a.Error, a.Stdout, want)
		}
		spec.After, want = []task.After{{Task: id}}, string(id)+"="+name+" "+name+"="+name+" "
	}
}

// The worker remembers the records of its recent steps. Their IDs can be reused, but only in another term.
func TestRecentStepIsReadAgainInAnotherTerm(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 1, Handlers: map[string]worker.Handler{
		"produce": func(_ context.Context, t worker.Task) ([]byte, error) { return nil, t.SetResult([]byte("remembered")) },
		"consume": func(_ context.Context, t worker.Task) ([]byte, error) { return os.ReadFile(t.Steps + "/first") },
	}})
	inst := p.instance("w1")
	run := func(spec task.Spec, term int32) (task.ID, string) {
		spec.StepOf = "task-0000000100"
		id := p.submit(string(spec.Encode()))
		p.assign(inst, id, string(task.Assignment{Attempt: 1, Term: term, Spec: task.Inline(spec.Encode())}.Encode()))
		a, _ := p.attempt(id, 1)
		return id, string(a.Stdout) + a.Error
	}
	first, _ := run(task.Spec{Handler: "produce", Name: "first"}, 1)
	run(task.Spec{Handler: "produce"}, 1) // The worker writes this report after it has handled the previous reply.
	stored := task.Attempt{Outcome: task.OutcomeDone, Result: task.Tail("stored")}
	if _, err := p.s.Set(t.Context(), task.AttemptPath(first, 1), stored.Encode(), coordinator.AnyVersion); err != nil {
		t.Fatal(err)
	}
	for term, want := range map[int32]string{1: "remembered", 2: "stored"} {
		if _, got := run(task.Spec{Handler: "consume", After: []task.After{{Task: first}}}, term); got != want {
			t.Errorf("input in term %d = %q, want %q", term, got, want)
		}
	}
}
