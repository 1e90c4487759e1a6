package task

import (
	"strings"
	"testing"
)

func TestHookMatchesFinalState(t *testing.T) {
	spec := Spec{
		Shell: "./backup", Name: "backup", Queue: "nightly",
		OnSuccess: &Spec{Shell: "echo ok"}, OnFailure: &Spec{Shell: "mail ops", Env: map[string]string{"TO": "ops"}},
	}
	const id = ID("task-0000000042")
	failed := Attempt{Outcome: OutcomeFailed, Exit: 3}
	tests := []struct {
		status   Status
		attempts int
		last     Attempt
		name     string // "" if no hook runs
		exit     string
	}{
		{status: StatusDone, attempts: 1, last: Attempt{Outcome: OutcomeDone}, name: "on-success of 42", exit: "0"},
		{status: StatusFailed, attempts: 2, last: failed, name: "on-failure of 42", exit: "3"},
		{status: StatusTimedOut, attempts: 1, last: Attempt{Outcome: OutcomeTimedOut, Exit: 143}, name: "on-failure of 42", exit: "143"},
		{status: StatusDead, attempts: 3, last: Attempt{Outcome: OutcomeLost}, name: "on-failure of 42"},
		{status: StatusLost, attempts: 1, last: Attempt{Outcome: OutcomeInterrupted}, name: "on-failure of 42"},
		{status: StatusExpired, name: "on-failure of 42"},
		{status: StatusCancelled, attempts: 1, last: failed},
		{status: "skipped"},
		{status: ""}, // the task runs again
	}
	for _, tt := range tests {
		data := spec.Hook(id, tt.status, tt.attempts, tt.last)
		if tt.name == "" {
			if data != nil {
				t.Errorf("%q: hook %s, want none", tt.status, data)
			}
			continue
		}
		hook, err := ParseSpec(data)
		if err != nil || hook.Validate() != nil {
			t.Errorf("%q: hook %s: %v, %v", tt.status, data, err, hook.Validate())
		}
		env := hook.Env
		if hook.Name != tt.name || hook.HookOf != id || hook.Queue != "nightly" || env["MW_ENDED_ID"] != string(id) ||
			env["MW_ENDED_NAME"] != "backup" || env["MW_ENDED_STATE"] != string(tt.status) || env["MW_ENDED_EXIT"] != tt.exit {
			t.Errorf("%q: hook %s", tt.status, data)
		}
	}
	if len(spec.OnFailure.Env) != 1 {
		t.Errorf("Hook modified the spec's environment: %v", spec.OnFailure.Env)
	}
}

func TestValidateRejectsInvalidHooks(t *testing.T) {
	tests := []struct {
		name string
		spec Spec
		want string
	}{
		{"empty", Spec{OnFailure: &Spec{}}, "on_failure: task: spec: empty command"},
		{"hook of a hook", Spec{OnSuccess: &Spec{Shell: "true", OnSuccess: &Spec{Shell: "true"}}}, "a hook cannot have hooks of its own"},
		{"key", Spec{OnSuccess: &Spec{Shell: "true", Key: "k"}}, "a hook cannot have an idempotency key"},
		{"long", Spec{OnSuccess: &Spec{Shell: strings.Repeat("x", MaxHook)}}, "put a long command into a script"},
		{"request", Spec{OnSuccess: &Spec{Control: ControlCancel}}, "control request"},
	}
	for _, tt := range tests {
		tt.spec.Shell = "true"
		if err := tt.spec.Validate(); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.want)
		}
		if data := tt.spec.Hook("task-0000000001", StatusDone, 1, Attempt{}); data != nil {
			t.Errorf("%s: hook %s", tt.name, data)
		}
	}
}
