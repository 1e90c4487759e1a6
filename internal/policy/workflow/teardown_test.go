package workflow

import (
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestCanLackSecret(t *testing.T) {
	optional := &task.Teardown{OptionalSecrets: []string{"DB"}}
	ended := func(state string) map[string]string { return map[string]string{"MW_ENDED_STATE": state} }
	for _, tt := range []struct {
		name string
		spec task.Spec
		want bool
	}{
		{"an optional secret", task.Spec{Version: 2, OptionalSecrets: []string{"DB"}}, true},
		{"a finally step", task.Spec{Version: 2, Finally: true}, false},
		{"a stored finally step that has only inherited the secret", task.Spec{Finally: true, Teardown: optional}, true},
		{"a stored finally step that needs the secret", task.Spec{Finally: true}, false},
		{"an alert", task.Spec{HookOf: "task-0000000001", Env: ended("failed"), Shell: "alert"}, true},
		{"an alert that mentions the secret", task.Spec{HookOf: "task-0000000001", Env: ended("failed"), Shell: "alert $DB"}, false},
		{"the hook of a success", task.Spec{HookOf: "task-0000000001", Env: ended("done"), Shell: "publish"}, false},
	} {
		if got := CanLackSecret(&tt.spec, "DB"); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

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
