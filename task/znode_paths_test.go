package task

import (
	"regexp"
	"testing"
)

func TestPaths(t *testing.T) {
	const id = ID("task-0000000042")
	for got, want := range map[string]string{
		Path(id):                     "/tasks/task-0000000042",
		AttemptPath(id, 3):           "/tasks/task-0000000042/attempt-3",
		StatusPath(id):               "/tasks/task-0000000042/status",
		WorkerPath("w1"):             "/workers/w1",
		AssignmentPath("w1", id):     "/assign/w1/task-0000000042",
		AssignmentsPath("w1"):        "/assign/w1",
		KeyPath("nightly"):           "/keys/2a3b62b53ddb9f167b63d22202a36081",
		PathPrefix + "0000000042":    "/tasks/task-0000000042",
		Path("../../etc"):            "/tasks/../../etc", // the path is not cleaned, so that the client's path validation rejects it
		AssignmentPath("w", "a/../"): "/assign/w/a/../",
	} {
		if got != want {
			t.Errorf("path = %q, want %q", got, want)
		}
	}
	if !regexp.MustCompile(`^w1-[0-9a-f]{8}$`).MatchString(NewInstance("w1")) {
		t.Errorf("NewInstance = %q", NewInstance("w1"))
	}
}

func TestAttemptNumber(t *testing.T) {
	for name, want := range map[string]int{"attempt-1": 1, "attempt-12": 12, "attempt-1000000": MaxAttempts} {
		if n, ok := AttemptNumber(name); n != want || !ok {
			t.Errorf("AttemptNumber(%q) = %d, %v", name, n, ok)
		}
	}
	for _, name := range []string{"status", "attempt-", "attempt-0", "attempt-01", "attempt--1", "attempt-+1", "attempt-x", "attempt-1000001", "attempt-9223372036854775807", "attempt-99999999999999999999"} {
		if n, ok := AttemptNumber(name); ok {
			t.Errorf("AttemptNumber(%q) = %d", name, n)
		}
	}
}

func TestLastAttempt(t *testing.T) {
	for _, tt := range []struct {
		names []string
		want  int
	}{
		{nil, 0},
		{[]string{"status", "note"}, 0},
		{[]string{"attempt-2", "attempt-10", "status", "attempt-9"}, 10},
		{[]string{"attempt-2", "attempt-9223372036854775807"}, 2},
	} {
		if got := LastAttempt(tt.names); got != tt.want {
			t.Errorf("LastAttempt(%q) = %d, want %d", tt.names, got, tt.want)
		}
	}
}
