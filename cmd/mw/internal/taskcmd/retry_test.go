package taskcmd

import (
	"errors"
	"testing"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func TestWhatCanBeSubmittedAgain(t *testing.T) {
	const id = task.ID("task-0000000042")
	tests := []struct {
		name  string
		task  submit.Task
		again bool
	}{
		{name: "a command", task: submit.Task{Spec: task.Spec{Shell: "true"}}, again: true},
		{name: "with a key for a time", task: submit.Task{Spec: task.Spec{Shell: "true", Key: "k", Unique: true, KeyFor: 1}}, again: true},
		{name: "what this version knows", task: submit.Task{Spec: task.Spec{Shell: "true", Requires: task.Words()}}, again: true},
		{name: "what it does not know", task: submit.Task{Spec: task.Spec{Shell: "true", Requires: []string{"later"}}}},
		{name: "a request", task: submit.Task{Spec: task.Spec{Control: "cancel", Task: id}}},
		{name: "a long command of the history", task: submit.Task{SpecGone: true}},
		{name: "not for us to read", task: submit.Task{State: submit.StateUnreadable}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tt.task.ID = id
			spec, err := again(tt.task)
			if tt.again != (err == nil) || err != nil && !errors.Is(err, submit.ErrNotAgain) {
				t.Fatalf("again: %v, want it to be possible: %v", err, tt.again)
			}
			if err == nil && (spec.Key != "" || spec.Unique || spec.KeyFor != 0 || spec.RetryOf != id) {
				t.Errorf("again as %+v, want it without the key, as a retry of %s", spec, id)
			}
		})
	}
}
