package records

import (
	"slices"
	"strconv"
	"testing"
	"time"
)

func TestProblems(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	r := HookHealth{Blocked: []BlockedHook{{"7", 1, "gpu", HookNoWorker}, {"8", 3, "slow", HookPaused}, {"9", 1, "busy", HookDelayed}}}
	r.AddFailure(HookFailure{"5", "timed_out", now})
	r.AddFailure(HookFailure{"5", "timed_out", now})
	r.AddFailure(HookFailure{"3", "failed", now.Add(-time.Hour)})
	r.AddFailure(HookFailure{"1", "failed", now.Add(-HookFailureRetention - time.Second)})
	want := []HookProblem{
		{"7", "hook 7 has not started: no worker of queue gpu can run it", "mw explain 7"},
		{"8", "hook 8 has not started: queue slow is paused (3 hooks are waiting)", "mw explain 8"},
		{"9", "hook 9 has not started: it has waited in queue busy for more than 5 minutes", "mw explain 9"},
		{"5", "hook 5 did not succeed: its state is timed_out (at least 2 hooks failed in the last 24 hours)", "mw status 5"},
	}
	if got := r.Problems(now); !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

func TestFailuresAreBounded(t *testing.T) {
	var r HookHealth
	for n := range MaxHookFailures + 1 {
		r.AddFailure(HookFailure{Task: strconv.Itoa(n)})
	}
	if len(r.Failures) != MaxHookFailures || r.Failures[0].Task != "1" {
		t.Errorf("%d failures, the first is %+v", len(r.Failures), r.Failures[0])
	}
}
