package servercmd

import (
	"slices"
	"testing"
	"time"
)

func TestParseLockArgs(t *testing.T) {
	tests := []struct {
		words   []string
		flags   []string
		argv    []string
		problem bool
	}{
		{words: []string{"a", "--", "cmd", "-x"}, argv: []string{"cmd", "-x"}},
		{words: []string{"a", "cmd", "--", "-x"}, argv: []string{"cmd", "--", "-x"}},
		{words: []string{"a", "-n", "-w", "1s", "--", "cmd", "--", "x"}, flags: []string{"-n", "-w", "1s"}, argv: []string{"cmd", "--", "x"}},
		{words: []string{"a", "-n", "cmd"}, problem: true},
		{words: []string{"a", "-n", "--"}, problem: true},
		{words: []string{"a", "--"}, problem: true},
		{words: []string{"a"}, problem: true},
		{words: []string{"", "--", "cmd"}, problem: true},
		{words: []string{"a/", "--", "cmd"}, problem: true},
		{problem: true},
	}
	for _, tt := range tests {
		w, problem := parseLockArgs(tt.words)
		if tt.problem != (problem != "") {
			t.Errorf("%q: problem = %q", tt.words, problem)
		}
		if !tt.problem && (w.name != "a" || !slices.Equal(w.flags, tt.flags) || !slices.Equal(w.argv, tt.argv)) {
			t.Errorf("%q = %+v", tt.words, w)
		}
	}
}

// For any session timeout, a suspended guard process is killed well before another contender can
// get the lock. The lease ends at 0.6 times the session timeout.
func TestSuspendedGuardIsKilledInTime(t *testing.T) {
	for _, timeout := range []time.Duration{100 * time.Millisecond, time.Second, 1250 * time.Millisecond, 5 * time.Second, time.Minute} {
		if killed := timeout*6/10 + lockSlack(timeout); killed > timeout*7/10 || lockSlack(timeout) > 500*time.Millisecond {
			t.Errorf("with a session of %v it is killed after %v", timeout, killed)
		}
	}
}
