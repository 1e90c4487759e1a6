package taskcmd

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Znode contents are untrusted. Escape sequences and newlines in them are replaced by spaces, so
// they cannot control the terminal or forge a line of mw's output.
func TestZnodeTextIsSanitized(t *testing.T) {
	const evil = "\x1b]0;mine\x07x\nmw: forged\r\u009b2J"
	now := time.Now()
	attempt := task.Attempt{
		Outcome: evil, Signal: evil, Worker: evil, Error: evil, Started: now, Ended: now,
	}
	listed := submit.Task{
		ID: "task-0000000001", State: evil, Worker: evil, Spec: task.Spec{Shell: evil, Name: evil, Dir: evil, Env: map[string]string{evil: evil}},
		Submitted: now, Ended: now, Last: attempt,
	}
	worker := submit.Worker{Instance: "w1", Alive: true, Since: now}
	worker.Registration = task.Registration{Addr: evil, Host: evil, Labels: map[string]string{evil: evil}}
	tests := []struct {
		name  string
		print func(*strings.Builder) error
		lines int
	}{
		{name: "ps", lines: 2, print: func(b *strings.Builder) error {
			return taskListing([]ops.Task{ops.NewTask(listed, now)}, false).Table(b)
		}},
		{name: "workers", lines: 2, print: func(b *strings.Builder) error {
			return view.WorkerListing([]ops.Worker{ops.NewWorker(worker)}).Table(b)
		}},
		{name: "status", lines: 9, print: func(b *strings.Builder) error {
			cur := &ops.CurrentRun{Number: 2, Worker: evil, Assigned: now, Running: true}
			details := ops.Details{Task: ops.NewTask(listed, now), Runs: []ops.Run{{Number: 1, Attempt: attempt}}, Current: cur}
			return printStatus(t.Context(), b, details, publishedState{}, true)
		}},
		{name: "an error", lines: 1, print: func(b *strings.Builder) error {
			cmdline.ReportError(b, t.Context(), errors.New("x: "+evil))
			return nil
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var b strings.Builder
			if err := tt.print(&b); err != nil {
				t.Fatal(err)
			}
			if got := strings.Count(b.String(), "\n"); got != tt.lines {
				t.Errorf("%d lines, want %d:\n%q", got, tt.lines, b.String())
			}
			if console.Sanitize(strings.ReplaceAll(b.String(), "\n", "")) != strings.ReplaceAll(b.String(), "\n", "") {
				t.Errorf("output contains control characters: %q", b.String())
			}
		})
	}
}

func TestAttemptsColumnIsOptional(t *testing.T) {
	tasks := []ops.Task{{TaskStatus: ops.TaskStatus{ID: "task-0000000001", Attempts: 1}}, {TaskStatus: ops.TaskStatus{ID: "task-0000000002", Attempts: 1}}}
	for _, several := range []bool{false, true} {
		if several {
			tasks[0].Attempts = 17
		}
		var b strings.Builder
		if err := taskListing(tasks, false).Table(&b); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(b.String(), "ATTEMPTS") != several || strings.Contains(b.String(), " 17 ") != several {
			t.Errorf("several attempts = %v, got table\n%s", several, &b)
		}
	}
}

func TestTimesAreShownWithTheirZone(t *testing.T) {
	defer func(here *time.Location) { time.Local = here }(time.Local)
	time.Local = time.FixedZone("somewhere", 5*3600+1800)
	at := time.Date(2026, 11, 22, 20, 0, 0, 7e6, time.UTC)
	if got, want := timestampText(at), "2026-11-23 01:30:00.007 +05:30"; got != want {
		t.Errorf("shown as %q, want %q", got, want)
	}
}

// An attempt that was interrupted, lost, or cancelled before its command exited has no exit code.
func TestJSONOmitsExitCodeUnlessCommandExited(t *testing.T) {
	tests := []struct {
		last  task.Attempt
		state task.Status
		want  string
	}{
		{last: task.Attempt{Outcome: task.OutcomeDone}, state: task.StatusDone, want: `"exit":0`},
		{last: task.Attempt{Outcome: task.OutcomeFailed, Exit: 3}, state: task.StatusFailed, want: `"exit":3`},
		{last: task.Attempt{Outcome: task.OutcomeFailed, Error: "of a handler"}, state: task.StatusFailed},
		{last: task.Attempt{Outcome: task.OutcomeTimedOut, Exit: 143}, state: task.StatusTimedOut, want: `"exit":143`},
		{last: task.Attempt{Outcome: task.OutcomeCancelled}, state: task.StatusCancelled},
		{last: task.Attempt{Outcome: task.OutcomeCancelled, Exit: 7}, state: task.StatusCancelled, want: `"exit":7`},
		{last: task.Attempt{Outcome: task.OutcomeInterrupted, Exit: 143}, state: task.StatusCancelled},
		{last: task.Attempt{Outcome: task.OutcomeLost}, state: task.StatusDead},
		{state: task.StatusCancelled},
	}
	for _, tt := range tests {
		listed := submit.Task{ID: "task-0000000000", State: string(tt.state), Attempts: 1, Ended: time.Now(), Last: tt.last}
		run := ops.NewRun(submit.Attempt{Number: 1, Attempt: tt.last})
		for _, v := range []any{view.NewTaskJSON(ops.NewTask(listed, time.Now()), false), run} {
			text, err := json.Marshal(v)
			if err != nil {
				t.Fatal(err)
			}
			if has := strings.Contains(string(text), `"exit"`); has != (tt.want != "") || !strings.Contains(string(text), tt.want) {
				t.Errorf("%s is shown as %s, want %q", tt.last.Outcome, text, tt.want)
			}
		}
	}
}
