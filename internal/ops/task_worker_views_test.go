package ops

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const testID = task.ID("task-0000000042")

func TestTaskView(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	ended := func(state string, outcome task.Outcome, exit int) submit.Task {
		return submit.Task{State: state, Ended: now, Last: task.Attempt{Outcome: outcome, Exit: exit}}
	}
	retried := ended("failed", task.OutcomeFailed, 3)
	retried.RetriedAs = "task-0000000043"
	for _, tt := range []struct {
		task submit.Task
		want string // Phase, label, group and exit code.
	}{
		{submit.Task{State: "waiting"}, "waiting, waiting, waiting, none"},
		{submit.Task{State: "held"}, "held, held, waiting, none"},
		{submit.Task{State: "cancelled", Ended: now, Last: task.Attempt{Exit: 75, Awaits: "sleep:a#1"}}, "cancelled, cancelled, closed, none"},
		{submit.Task{State: "waiting", Again: now.Add(time.Minute), Last: task.Attempt{Exit: 1}}, "waiting, again, waiting, none"},
		{submit.Task{State: "waiting", Spec: task.Spec{At: now.Add(time.Hour)}}, "waiting, starts, waiting, none"},
		{submit.Task{State: "assigned"}, "assigned, assigned, active, none"},
		{submit.Task{State: "assigned", Running: true}, "running, running, active, none"},
		{submit.Task{State: "cancelling"}, "cancelling, cancelling, active, none"},
		{ended("done", task.OutcomeDone, 0), "done, done, done, 0"},
		{ended("failed", task.OutcomeFailed, 3), "failed, failed, failed, 3"},
		{ended("failed", task.OutcomeFailed, 0), "failed, failed, failed, none"},
		{ended("cancelled", task.OutcomeCancelled, 7), "cancelled, cancelled, closed, 7"},
		{ended("cancelled", task.OutcomeCancelled, 0), "cancelled, cancelled, closed, none"},
		{retried, "failed, retried as 43, retried, 3"},
	} {
		tt.task.ID = testID
		v, exit := NewTask(tt.task, now), "none"
		if v.Exit != nil {
			exit = fmt.Sprint(*v.Exit)
		}
		if got := strings.Join([]string{v.Phase, v.Label, string(v.Group), exit}, ", "); got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}

// Masters ignore a manually created znode whose name is not a valid task ID.
func TestMisnamedTask(t *testing.T) {
	for id, want := range map[task.ID]string{"task-9999999": "misnamed", "task-00000000050": "misnamed", "task-0000000060": "waiting", "task--2147483648": "waiting"} {
		manual := submit.Task{ID: id, State: submit.StateWaiting}
		if got := NewTask(manual, time.Now()).Label; got != want {
			t.Errorf("label of %s = %s, want %s", id, got, want)
		}
		reasons := NewExplanation(submit.Outlook{Task: manual}, time.Now()).Reasons
		if got := len(reasons) == 1 && strings.Contains(reasons[0].Text, "invalid name"); got != (want == "misnamed") {
			t.Errorf("reasons of %s = %+v", id, reasons)
		}
	}
}

func TestWorkerView(t *testing.T) {
	oneSlot := task.Registration{Slots: 1}
	for want, w := range map[string]submit.Worker{
		"alive free":       {Alive: true, Registration: oneSlot},
		"alive busy":       {Alive: true, Registration: oneSlot, Assigned: []task.ID{testID}},
		"drained drained":  {Alive: true, Drained: true},
		"draining leaving": {Alive: true, Drained: true, Registration: task.Registration{Draining: true}},
		"gone gone":        {Drained: true},
	} {
		if v := NewWorker(w); v.State+" "+v.Activity != want {
			t.Errorf("got %s %s, want %s", v.State, v.Activity, want)
		}
	}
}

func TestRetrySpec(t *testing.T) {
	for _, tt := range []struct {
		name      string
		task      submit.Task
		retryable bool
	}{
		{name: "command", task: submit.Task{Spec: task.Spec{Shell: "true"}}, retryable: true},
		{name: "idempotency key", task: submit.Task{Spec: task.Spec{Shell: "true", Key: "k", Unique: true, KeyFor: 1}}, retryable: true},
		{name: "known capabilities", task: submit.Task{Spec: task.Spec{Shell: "true", Requires: task.Words()}}, retryable: true},
		{name: "unknown capability", task: submit.Task{Spec: task.Spec{Shell: "true", Requires: []string{"later"}}}},
		{name: "control request", task: submit.Task{Spec: task.Spec{Control: "cancel", Task: testID}}},
		{name: "spec dropped by the history", task: submit.Task{SpecGone: true}},
		{name: "unreadable", task: submit.Task{State: submit.StateUnreadable}},
	} {
		tt.task.ID, tt.task.Ended = testID, time.Now()
		spec, err := submit.RetrySpec(tt.task)
		if tt.retryable != (err == nil) || err != nil && !errors.Is(err, submit.ErrNotAgain) {
			t.Errorf("%s: got error %v, want retryable = %t", tt.name, err, tt.retryable)
		}
		if err == nil && (spec.Key != "" || spec.Unique || spec.KeyFor != 0 || spec.RetryOf != testID) {
			t.Errorf("%s: got %+v, want a retry of %s without a key", tt.name, spec, testID)
		}
	}
}

func TestSelectionHead(t *testing.T) {
	s := Selection{Ranges: MergeRanges([]array.Range{{First: 8, Last: 9}, {First: 2, Last: 3}, {First: 0, Last: 2}})}
	for n, want := range map[int][]array.Range{
		2: {{First: 0, Last: 1}},
		4: {{First: 0, Last: 3}},
		5: {{First: 0, Last: 3}, {First: 8, Last: 8}},
		9: {{First: 0, Last: 3}, {First: 8, Last: 9}},
	} {
		if got := s.Head(n).Ranges; !slices.Equal(got, want) {
			t.Errorf("Head(%d) = %v, want %v", n, got, want)
		}
	}
}

// In ordered mode, each element is released once, after all earlier elements have finished.
func TestFinishedPrefix(t *testing.T) {
	progress, next := array.NewProgress(10), 0
	for _, step := range []struct {
		states string
		want   []array.Range
	}{
		{".d-d......", nil},
		{"fd-d.d..--", []array.Range{{First: 0, Last: 1}, {First: 3, Last: 3}}},
		{"fd-d.ddd--", nil},
		{"fd-ddddd--", []array.Range{{First: 4, Last: 7}}},
		{"fd-ddddd--", nil},
	} {
		progress.Join(0, array.Letters(step.states))
		var got []array.Range
		if got, next = finishedPrefix(progress, next, 10); !slices.Equal(got, step.want) {
			t.Errorf("after %s: got %v, want %v", step.states, got, step.want)
		}
	}
}

func TestCauseOfWorkflowHasStepErrorOnce(t *testing.T) {
	const want = "step charge (41) failed: ValueError: declined"
	last := task.Attempt{Outcome: task.OutcomeFailed, Error: want, Stderr: task.Tail("Traceback\nValueError: declined\n"), Steps: []byte("{}")}
	if got := Cause(last); got != want {
		t.Errorf("Cause = %q, want %q", got, want)
	}
}
