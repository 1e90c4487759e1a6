package ops

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func TestExplanationWithoutASingleWorker(t *testing.T) {
	workflow, array := task.Spec{Workflow: &task.Workflow{}}, task.Spec{Shell: "true", Array: &task.Array{Count: 2}}
	for want, active := range map[string]submit.Task{
		"its steps run as their dependencies finish":           {Spec: workflow, State: submit.StateAssigned, Running: true},
		"it was cancelled, and its commands are being stopped": {Spec: array, State: submit.StateCancelling},
	} {
		active.ID = "task-0000000001"
		if got := NewExplanation(submit.Outlook{Task: active}, time.Now()).Reasons[0].Text; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
