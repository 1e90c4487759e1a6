package worker_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

// The worker decides on retries by itself, from the spec and the previous attempt record.
func TestFailedTaskRunsAgainUntilItsRetriesAreUsedUp(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 1, Handlers: map[string]worker.Handler{
		"not yet": func(context.Context, worker.Task) ([]byte, error) {
			return nil, fmt.Errorf("no data: %w", worker.ErrAgain)
		},
	}})
	inst := p.instance("w1")
	id := p.submit(`{"shell":"exit $((74 + MW_ATTEMPT % 2))","retries":2,"backoff":{"first":8,"most":20}}`)
	tests := []struct {
		exit, charged int
		again         bool
	}{
		{75, 0, true}, // exit code 75 requests a retry that is not counted
		{74, 1, true},
		{75, 1, true},
		{74, 2, true},
		{75, 2, true},
		{74, 3, false},
	}
	for i, tt := range tests {
		n := i + 1
		p.assign(inst, id, "")
		a, status := p.attempt(id, n)
		if a.Exit != tt.exit || a.Charged != tt.charged || (a.Again > 0) != tt.again || (status == "") != tt.again {
			t.Errorf("attempt %d: exit %d, %d charged, again after %v, status %q; want %+v", n, a.Exit, a.Charged, a.Again, status, tt)
		}
		p.awaitGone(task.AssignmentPath(inst, id))
	}
	id = p.submit(`{"handler":"not yet","retries":1}`)
	p.assign(inst, id, "")
	if a, status := p.attempt(id, 1); a.Again == 0 || a.Charged != 0 || status != "" {
		t.Errorf("a handler that asks for another try: %+v, status %q", a, status)
	}
}

// An at-most-once task is marked as started before it runs. The grace period in its spec overrides
// the worker's StopGrace.
func TestTaskThatRunsAtMostOnceIsLostWhenItIsStopped(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	r := startWorker(t, worker.Config{Coordinator: cfg, Slots: 1, StopGrace: time.Minute})
	inst := p.instance("w1")
	up := filepath.Join(t.TempDir(), "up")
	id := p.submit(`{"shell":"trap '' TERM; touch ` + up + `; while :; do sleep 1; done","at_most_once":true,"grace":0.05}`)
	p.assign(inst, id, "")
	awaitFile(t, up)
	data, _, err := p.s.Get(t.Context(), task.AssignmentPath(inst, id))
	if err != nil || task.ParseAssignment(data).Started == 0 {
		t.Errorf("the command runs, and its assignment is %s, %v", data, err)
	}
	r.stop()
	if err := r.wait(t); !errors.Is(err, context.Canceled) {
		t.Errorf("Run = %v, want context canceled", err)
	}
	if a, status := p.attempt(id, 1); a.Outcome != task.OutcomeInterrupted || status != task.StatusLost {
		t.Errorf("attempt %+v, status %q, want interrupted and lost", a, status)
	}
}

// A task that has reached task.MaxAttempts must not run again. A record with a higher number would
// not be recognized as an attempt, so the following attempt would reuse that number.
func TestTaskAtAttemptLimitIsMarkedDead(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 1})
	inst := p.instance("w1")
	ran := t.TempDir() + "/ran"
	id := p.submit("touch " + ran)
	if _, err := p.s.Create(t.Context(), task.AttemptPath(id, task.MaxAttempts), []byte("lost"), coordinator.Persistent); err != nil {
		t.Fatal(err)
	}
	p.assign(inst, id, "")
	p.awaitGone(task.AssignmentPath(inst, id))
	data, _, err := p.s.Get(t.Context(), task.StatusPath(id))
	if err != nil || task.ParseStatus(data) != task.StatusDead {
		t.Errorf("status %q, %v, want %s", data, err, task.StatusDead)
	}
	if _, err := os.Stat(ran); err == nil {
		t.Error("the task ran, want it skipped")
	}
	next := p.submit("true") // the slot is free again
	p.assign(inst, next, "")
	if _, status := p.attempt(next, 1); status != task.StatusDone {
		t.Errorf("the next task: %q", status)
	}
}
