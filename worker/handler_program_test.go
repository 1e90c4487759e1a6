package worker_test

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

// resize is a typical handler program. The payload selects its behavior.
const resize = `#!/bin/sh
read -r payload
echo "called with $payload" >&2
case $payload in
*busy*) exit 75 ;;
*wrong*) exit 3 ;;
*slow*) sleep 60 ;;
*file*) echo from the file > "$MW_RESULT"; echo printed ;;
*long*) seq 9000 ;;
*endless*) seq 90000 ;;
*) echo "$MW_HANDLER $payload $MW_ATTEMPT" ;;
esac
`

func writeProgram(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "program")
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestProgramsAreHandlers(t *testing.T) {
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 1, Programs: map[string]string{"resize": writeProgram(t, resize)}})
	inst := p.instance("w1")
	data, _, err := p.s.Get(t.Context(), task.WorkerPath(inst))
	if !strings.Contains(string(data), `"handlers":["resize"]`) || err != nil {
		t.Errorf("registered as %s, %v", data, err)
	}
	tests := []struct {
		name, spec string
		outcome    task.Outcome
		result     string
		again      bool
	}{
		{name: "the result is what it prints", spec: `"payload":{"width": 100}`, outcome: task.OutcomeDone, result: "resize {\"width\":100} 1\n"},
		{name: "no payload", spec: `"name":"n"`, outcome: task.OutcomeDone, result: "resize null 1\n"},
		{name: "longer than the record's output", spec: `"payload":"long"`, outcome: task.OutcomeDone, result: lines(9000)},
		{name: "too long", spec: `"payload":"endless"`, outcome: task.OutcomeFailed},
		{name: "a result file", spec: `"payload":"file"`, outcome: task.OutcomeDone, result: "from the file\n"},
		{name: "fails", spec: `"payload":"wrong"`, outcome: task.OutcomeFailed},
		{name: "is busy", spec: `"payload":"busy","retries":1`, outcome: task.OutcomeFailed, again: true},
		{name: "times out", spec: `"payload":"slow","timeout":2`, outcome: task.OutcomeTimedOut},
	}
	for _, tt := range tests {
		id := p.submit(`{"handler":"resize",` + tt.spec + `}`)
		p.assign(inst, id, "")
		r, status := p.attempt(id, 1)
		if r.Outcome != tt.outcome || string(r.Result) != tt.result || (status == "") != tt.again || r.Again > 0 != tt.again || r.Charged != 0 && tt.again {
			t.Errorf("%s: %s, status %q, result %.40q, again after %v, charged %d, error %q", tt.name, r.Outcome, status, r.Result, r.Again, r.Charged, r.Error)
		}
		if !strings.HasPrefix(string(r.Stderr), "called with ") {
			t.Errorf("%s: stderr is %q", tt.name, r.Stderr)
		}
	}
}

// lines returns what "seq n" prints.
func lines(n int) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(strconv.Itoa(i+1) + "\n")
	}
	return b.String()
}

// The task is not at fault if its handler program was removed after the worker started.
func TestTaskIsHandedBackWhenItsProgramIsGone(t *testing.T) {
	cfg, p := serverAndDriver(t)
	program := writeProgram(t, resize)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 1, Programs: map[string]string{"resize": program}})
	inst := p.instance("w1")
	if err := os.Remove(program); err != nil {
		t.Fatal(err)
	}
	id := p.submit(`{"handler":"resize"}`)
	p.assign(inst, id, "")
	p.awaitGone(task.AssignmentPath(inst, id))
	if names, _, err := p.s.Children(t.Context(), task.Path(id)); len(names) > 0 || err != nil {
		t.Errorf("the task has %q, %v, want nothing", names, err)
	}
}

func TestProgramsThatCannotBeHandlers(t *testing.T) {
	there := writeProgram(t, resize)
	handler := map[string]worker.Handler{"a": nil}
	handler["a"] = func(context.Context, worker.Task) ([]byte, error) { return nil, nil }
	plain := filepath.Join(t.TempDir(), "plain")
	if err := os.WriteFile(plain, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		cfg  worker.Config
		want string
	}{
		{worker.Config{Programs: map[string]string{"a": there + "x"}}, "x: no such file or directory"},
		{worker.Config{Programs: map[string]string{"a": plain}}, "plain: permission denied"},
		{worker.Config{Programs: map[string]string{"": there}}, "has no name"},
		{worker.Config{Programs: map[string]string{"a": there}, Handlers: handler}, "both a function and a program"},
		{worker.Config{Programs: map[string]string{"a": there}}, "requires a Guard"},
	}
	for _, tt := range tests {
		tt.cfg.Dir = t.TempDir()
		if w, err := worker.New(tt.cfg); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%v, want %s", err, tt.want)
			if w != nil {
				w.Close()
			}
		}
	}
}
