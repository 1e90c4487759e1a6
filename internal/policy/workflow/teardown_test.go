package workflow

import (
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestWasInterrupted(t *testing.T) {
	ran := func(o task.Outcome) task.Attempt { return task.Attempt{Worker: "w", Outcome: o} }
	failed, neverStarted := ran(task.OutcomeFailed), task.Attempt{Outcome: task.OutcomeCancelled}
	for _, tt := range []struct {
		name     string
		status   task.Status
		attempts []task.Attempt
		want     bool
	}{
		{"cancelled while running", task.StatusCancelled, []task.Attempt{ran(task.OutcomeCancelled)}, true},
		{"cancelled between attempts", task.StatusCancelled, []task.Attempt{failed, neverStarted}, true},
		{"timed out", task.StatusTimedOut, []task.Attempt{ran(task.OutcomeTimedOut)}, true},
		{"lost, and then failed", task.StatusFailed, []task.Attempt{ran(task.OutcomeLost), failed}, true},
		{"killed", task.StatusFailed, []task.Attempt{{Worker: "w", Outcome: task.OutcomeFailed, Signal: "KILL"}}, true},
		{"failed", task.StatusFailed, []task.Attempt{failed, failed}, false},
		{"cancelled before its start", task.StatusCancelled, []task.Attempt{neverStarted}, false},
		{"skipped itself", task.StatusSkipped, []task.Attempt{ran(task.OutcomeSkipped)}, false},
	} {
		if got := WasInterrupted(tt.status, tt.attempts); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
