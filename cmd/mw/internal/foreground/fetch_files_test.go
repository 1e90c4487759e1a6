package foreground

import (
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestEndingOf(t *testing.T) {
	for _, tt := range []struct {
		name   string
		status task.Status
		last   *task.Attempt
		want   ending
	}{
		{"cancelled, handled", task.StatusCancelled, &task.Attempt{Outcome: task.OutcomeCancelled}, endExited},
		{"cancelled, killed", task.StatusCancelled, &task.Attempt{Outcome: task.OutcomeCancelled, Exit: 143, Signal: "SIGTERM"}, endCancelled},
		{"cancelled, error code", task.StatusCancelled, &task.Attempt{Outcome: task.OutcomeCancelled, Exit: 1}, endCancelled},
		{"cancelled, stuck", task.StatusCancelled, &task.Attempt{Outcome: task.OutcomeCancelled, Error: "stuck"}, endCancelled},
		{"cancelled, no record", task.StatusCancelled, nil, endCancelled},
		{"cancelled before a retry", task.StatusCancelled, &task.Attempt{Outcome: task.OutcomeFailed, Exit: 1}, endExited},
		{"preempted, handled", task.StatusCancelled, &task.Attempt{Outcome: task.OutcomeCancelled, Warning: "preempted"}, endExited},
		{"timed out, handled", task.StatusTimedOut, &task.Attempt{Outcome: task.OutcomeTimedOut}, endExited},
		{"timed out, killed", task.StatusTimedOut, &task.Attempt{Outcome: task.OutcomeTimedOut, Exit: 137, Signal: "SIGKILL"}, endAborted},
		{"not found", task.StatusFailed, &task.Attempt{Outcome: task.OutcomeFailed, Exit: 127}, endAborted},
		{"lost", task.StatusLost, &task.Attempt{Outcome: task.OutcomeLost}, endAborted},
	} {
		if got := endingOf(tt.status, tt.last); got != tt.want {
			t.Errorf("%s: got ending %d, want %d", tt.name, got, tt.want)
		}
	}
}
