package submit

import (
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestResultMapsToExitCode(t *testing.T) {
	const id task.ID = "task-0000000042"
	tests := []struct {
		name     string
		status   task.Status
		attempts int
		last     task.Attempt
		want     int
		explain  string
	}{
		{name: "done", status: "done", attempts: 1, want: 0},
		{name: "marked done manually", status: "done", want: 0},
		{name: "own code", status: "failed", attempts: 1, last: task.Attempt{Exit: 3}, want: 3},
		{name: "highest own code", status: "failed", attempts: 1, last: task.Attempt{Exit: 123}, want: 123},
		{
			name: "exit code 124 is not a timeout", status: "failed", attempts: 1, last: task.Attempt{Exit: 124}, want: 123,
			explain: "task-0000000042 exited 124, reported as 123 because mw reserves exit code 124",
		},
		{
			name: "exit code 125 is reserved", status: "failed", attempts: 1, last: task.Attempt{Exit: 125}, want: 123,
			explain: "task-0000000042 exited 125, reported as 123 because mw reserves exit code 125",
		},
		{
			name: "not executable", status: "failed", attempts: 1, last: task.Attempt{Exit: 126, Error: "permission denied"}, want: 126,
			explain: "task-0000000042 failed: permission denied",
		},
		{
			name: "skipped", status: "skipped", attempts: 1, last: task.Attempt{Outcome: "skipped", Error: "it waited for another"}, want: 125,
			explain: "task-0000000042 was skipped: it waited for another",
		},
		{name: "not found", status: "failed", attempts: 1, last: task.Attempt{Exit: 127}, want: 127},
		{
			name: "killed", status: "failed", attempts: 1, last: task.Attempt{Exit: 137, Signal: "SIGKILL"}, want: 137,
			explain: "task-0000000042 was killed by SIGKILL",
		},
		{
			name: "numeric signal", status: "failed", attempts: 1, last: task.Attempt{Signal: "15"}, want: 143,
			explain: "task-0000000042 was killed by 15",
		},
		{
			name: "signal of another system", status: "failed", attempts: 1, last: task.Attempt{Exit: 150, Signal: "SIGODD"}, want: 150,
			explain: "task-0000000042 was killed by SIGODD",
		},
		{name: "shell exit code for a signal", status: "failed", attempts: 1, last: task.Attempt{Exit: 143}, want: 143},
		{
			name: "handler", status: "failed", attempts: 1, last: task.Attempt{Error: "no such image"}, want: 1,
			explain: "task-0000000042 failed: no such image",
		},
		{name: "marked failed manually", status: "failed", want: 1, explain: "task-0000000042 failed without an exit code"},
		{name: "code of another system", status: "failed", attempts: 1, last: task.Attempt{Exit: 3221225477}, want: 1,
			explain: "task-0000000042 exited 3221225477, reported as 1"},
		{name: "timed out", status: "timed_out", attempts: 1, last: task.Attempt{Exit: 143}, want: 124, explain: "task-0000000042 timed out"},
		{name: "cancelled", status: "cancelled", want: 125, explain: "task-0000000042 was cancelled"},
		{
			name: "dead", status: "dead", attempts: 5, last: task.Attempt{Worker: "w1-0a1b2c3d"}, want: 125,
			explain: "task-0000000042 is dead: too many workers died while running it, most recently w1-0a1b2c3d",
		},
		{name: "by hand", status: "ok!", want: 125, explain: `task-0000000042 has the unknown status "ok!"`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := Result{ID: id, Status: tt.status, Attempts: tt.attempts, Last: tt.last}
			if got := r.ExitCode(); got != tt.want {
				t.Errorf("ExitCode() = %d, want %d", got, tt.want)
			}
			if got := r.Explain(); got != tt.explain {
				t.Errorf("Explain() = %q, want %q", got, tt.explain)
			}
		})
	}
}
