package task

import (
	"strings"
	"testing"
)

func TestDependencyConditions(t *testing.T) {
	tests := []struct {
		status            Status
		done, failed, any bool
	}{
		{status: StatusDone, done: true, any: true},
		{status: StatusFailed, failed: true, any: true},
		{status: StatusTimedOut, failed: true, any: true},
		{status: StatusExpired, failed: true, any: true},
		{status: StatusDead, failed: true, any: true},
		{status: StatusLost, failed: true, any: true},
		{status: "by hand", failed: true, any: true},
		{status: StatusCancelled, any: true},
		{status: StatusSkipped, any: true},
		{status: "", any: true}, // the dependency does not exist
	}
	for _, tt := range tests {
		if done := IfDone.MetBy(tt.status); done != tt.done || Ending("").MetBy(tt.status) != done {
			t.Errorf("%q counts as done: %v, want %v", tt.status, done, tt.done)
		}
		if failed := IfFailed.MetBy(tt.status); failed != tt.failed {
			t.Errorf("%q counts as failed: %v, want %v", tt.status, failed, tt.failed)
		}
		if over := IfAny.MetBy(tt.status); over != tt.any {
			t.Errorf("%q counts as finished: %v, want %v", tt.status, over, tt.any)
		}
	}
}

func TestValidateDependencies(t *testing.T) {
	tests := []struct{ spec, want string }{
		{spec: `{"shell":"true","after":[{"task":"task-0000000001","if":"any"},{"task":"task-0000000001"}]}`},
		{spec: `{"shell":"true","after":[{"task":"41"}]}`, want: "want task-0000000042"},
		{spec: `{"shell":"true","after":[{"task":"task-0000000001","if":"maybe"}]}`, want: `"maybe", want "done", "any" or "failed"`},
		{spec: `{"control":"cancel","task":"task-0000000001","after":[{"task":"task-0000000001"}]}`, want: "cannot have dependencies"},
	}
	for _, tt := range tests {
		spec, err := ParseSpec([]byte(tt.spec))
		if err == nil {
			err = spec.Validate()
		}
		if tt.want == "" && err != nil || tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s: %v, want %q", tt.spec, err, tt.want)
		}
	}
	if many := (Spec{Shell: "true", After: make([]After, MaxAfter+1)}); many.Validate() == nil {
		t.Errorf("Validate accepted %d dependencies", len(many.After))
	}
}

// The history drops a long result but records its size.
func TestHistoryKeepsShortResults(t *testing.T) {
	for _, n := range []int{0, maxFinishedResult, maxFinishedResult + 1} {
		last := Finished{Last: Attempt{Result: Tail(strings.Repeat("r", n))}}.Short().Short().Last
		if n <= maxFinishedResult && (len(last.Result) != n || last.ResultBytes != 0) || n > maxFinishedResult && (last.Result != nil || last.ResultBytes != n) {
			t.Errorf("result of %d bytes: %d kept, ResultBytes = %d", n, len(last.Result), last.ResultBytes)
		}
	}
}
