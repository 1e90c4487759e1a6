package foreground

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A lossQueue serves the details of tasks, and collects the notices of a lossReporter.
type lossQueue struct {
	ops.Queue

	mu       sync.Mutex
	tasks    map[task.ID]ops.Details
	requests int
	notices  []string
}

func (q *lossQueue) Describe(_ context.Context, id task.ID, _ ops.Lookups) (ops.Details, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.requests++
	return q.tasks[id], nil
}

func (q *lossQueue) Lookup(_ context.Context, ids []task.ID) (tasks []ops.Task, _ error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.requests++
	for _, id := range ids {
		tasks = append(tasks, q.tasks[id].Task)
	}
	return tasks, nil
}

func (q *lossQueue) put(id task.ID, d ops.Details) {
	q.mu.Lock()
	defer q.mu.Unlock()
	d.ID, d.Attempts = id, len(d.Runs)
	q.tasks[id] = d
}

func (q *lossQueue) expect(t *testing.T, want ...string) {
	t.Helper()
	q.mu.Lock()
	defer q.mu.Unlock()
	if !slices.Equal(q.notices, want) {
		t.Errorf("notices = %q, want %q", q.notices, want)
	}
	q.notices = nil
}

func newLossQueue() (*lossQueue, *lossReporter) {
	q := &lossQueue{tasks: make(map[task.ID]ops.Details)}
	l := newLossReporter(q)
	l.notef = func(format string, args ...any) {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.notices = append(q.notices, fmt.Sprintf(format, args...))
	}
	return q, l
}

func withAttempts(attempts ...task.Attempt) (d ops.Details) {
	for _, a := range attempts {
		d.Runs = append(d.Runs, ops.Run{Attempt: a})
	}
	return d
}

// withInterruptions returns an array with the elements 0, 10, 20, ….
func withInterruptions(worker string, o task.Outcome, elements ...string) (d ops.Details) {
	d.Spec.Array = &task.Array{Step: 10, Count: 100}
	for _, text := range elements {
		d.Interruptions = append(d.Interruptions, ops.Interruption{Elements: text, Worker: worker, Outcome: o})
	}
	return d
}

func TestOnlyDeathsAreReported(t *testing.T) {
	lost := task.Attempt{Worker: "w1", Outcome: task.OutcomeLost}
	once, ended := withInterruptions("w1", task.OutcomeLost, "1.10"), withAttempts(lost)
	once.Spec.AtMostOnce, ended.Ended = true, time.Now()
	for _, test := range []struct {
		name    string
		details ops.Details
		want    []string
	}{
		{"a death", withAttempts(lost), []string{"worker w1 died; 1 task runs again"}},
		{"an excused death", withAttempts(task.Attempt{Worker: "w1", Outcome: task.OutcomeInterrupted, Error: records.WorkerDied}),
			[]string{"worker w1 died; 1 task runs again"}},
		{"two deaths", withAttempts(lost, task.Attempt{Worker: "w2", Outcome: task.OutcomeLost}),
			[]string{"worker w1 died; 1 task runs again", "worker w2 died; 1 task runs again"}},
		{"a crash of the guard", withAttempts(task.Attempt{Worker: "w1", Outcome: task.OutcomeLost, Error: "the guard process died"}),
			[]string{"the guard process died; 1 task runs again"}},
		{"elements", withInterruptions("w1", task.OutcomeLost, "1.10-30", "1.70"), []string{"worker w1 died; 4 elements run again"}},
		{"at-most-once elements", once, []string{"worker w1 died; 1 element will not run again"}},
		{"a death that ends the task", ended, nil},
		{"a failure and a stop", withAttempts(task.Attempt{Outcome: task.OutcomeFailed}, task.Attempt{Outcome: task.OutcomeInterrupted}), nil},
		{"stopped elements", withInterruptions("w1", task.OutcomeInterrupted, "1.10"), nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			q, l := newLossQueue()
			l.add(t.Context(), "a", false)
			q.put("a", test.details)
			l.end(t.Context(), submit.Result{ID: "a", Attempts: 2})
			q.expect(t, test.want...)
		})
	}
}

func TestOneDeathGetsOneNoticeWhileItsTasksRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, l := newLossQueue()
		q.put("joined", withAttempts(task.Attempt{Worker: "earlier", Outcome: task.OutcomeLost}))
		for _, id := range []task.ID{"joined", "step", "array"} {
			l.add(t.Context(), id, id == "joined")
		}
		go l.run(t.Context())
		q.put("step", withAttempts(task.Attempt{Worker: "w1", Outcome: task.OutcomeLost}))
		time.Sleep(HintDelay + recoveryTime/2) // The master saves an array's interruptions later.
		q.put("array", withInterruptions("w1", task.OutcomeLost, "1.0-10"))
		time.Sleep(time.Hour)
		q.expect(t, "worker w1 died; 1 task and 2 elements run again")

		for _, id := range []task.ID{"joined", "step", "array"} {
			l.end(t.Context(), submit.Result{ID: id, Attempts: 2})
		}
		q.expect(t)
	})
}

func TestShortTaskCostsNoRequestForDeaths(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, l := newLossQueue()
		l.add(t.Context(), "a", false)
		go l.run(t.Context())
		time.Sleep(time.Second)
		l.end(t.Context(), submit.Result{ID: "a", Attempts: 1})
		if q.requests != 0 {
			t.Errorf("requests = %d, want 0", q.requests)
		}
	})
}
