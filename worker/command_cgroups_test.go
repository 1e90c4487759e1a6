package worker

import (
	"syscall"
	"testing"

	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/sys/proc"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
)

// The kill itself is tested by TestInteropVM.
func TestRecordNamesExceededMemoryLimit(t *testing.T) {
	const reason = "used more than its --mem 100M"
	tests := []struct {
		name  string
		ended guard.End
		cause error
		want  task.Outcome
		exit  int
		error string
	}{
		{name: "killed", ended: guard.End{Signal: syscall.SIGKILL}, want: task.OutcomeFailed, exit: 137, error: reason},
		{name: "too little to start", ended: guard.End{Errno: syscall.E2BIG}, want: task.OutcomeFailed, exit: 137, error: reason},
		{
			name: "on a full disk", ended: guard.End{Signal: syscall.SIGKILL, Stdout: guard.Output{Fault: "full"}},
			want: task.OutcomeFailed, exit: 137, error: reason + "; stdout not kept: full",
		},
		{name: "timed out first", ended: guard.End{Signal: syscall.SIGTERM}, cause: ErrTimedOut, want: task.OutcomeTimedOut, exit: 143},
		{name: "in a background job", want: task.OutcomeFailed, error: reason},
	}
	for _, tt := range tests {
		r := commandRecord(execErrorAsKill(tt.ended), tt.cause, false)
		recordOutOfMemory(&r, task.Spec{Needs: task.Amounts{task.Memory: 100 << 20}}, proc.OverOwnLimit)
		if r.Outcome != tt.want || r.Exit != tt.exit || r.Error != tt.error {
			t.Errorf("%s: %s, exit %d, %q, want %s, %d, %q", tt.name, r.Outcome, r.Exit, r.Error, tt.want, tt.exit, tt.error)
		}
	}
}

func TestHostWithoutMemoryIsNotBlamedOnTheLimit(t *testing.T) {
	spec := task.Spec{Needs: task.Amounts{task.Memory: 1 << 30}, MaxMemory: 4 << 30}
	failed, done := task.Attempt{Outcome: task.OutcomeFailed}, task.Attempt{Outcome: task.OutcomeDone}
	recordOutOfMemory(&failed, spec, proc.OverHostLimit)
	if failed.Error != attempts.HostOutOfMemory || failed.NextMemory != 0 || failed.PeakMemory != 0 {
		t.Errorf("got %+v, want only the error %q", failed, attempts.HostOutOfMemory)
	}
	recordOutOfMemory(&done, task.Spec{}, proc.OverHostLimit)
	if done.Outcome != task.OutcomeFailed || !done.Permanent || done.Error != attempts.HostOutOfMemory {
		t.Errorf("a command that has survived has the record %+v, want a final failure", done)
	}
}

func TestPoolLimits(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	tests := []struct {
		name                            string
		memory, reserve, processes, own int64
		want                            proc.PoolLimits
	}{
		{"no reserve", gib, 0, 8000, 800, proc.PoolLimits{}},
		{"large", 100 * gib, gib, 800_000, 120_000, proc.PoolLimits{Memory: 99 * gib, Processes: 119_744, CommandProcesses: 119_488}},
		{"small", gib, 256 * mib, 8000, 800, proc.PoolLimits{Memory: 768 * mib, Processes: 700, CommandProcesses: 600}},
		{"no unit", 8 * gib, 4 * gib, 32768, 0, proc.PoolLimits{Memory: 4 * gib, Processes: 28416, CommandProcesses: 28160}},
	}
	for _, tt := range tests {
		if got := poolLimits(tt.memory, tt.reserve, tt.processes, tt.own); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
	}
}

func TestWarningAboutUnenforcedLimit(t *testing.T) {
	tests := []struct {
		peak, request int64 // MiB
		want          string
	}{
		{peak: 500},
		{peak: 100, request: 100},
		{peak: 20, request: 1}, // may be the guard's memory
		{peak: 101, request: 100, want: "used more than its --mem 100M, which this worker does not enforce"},
	}
	for _, tt := range tests {
		r := task.Attempt{PeakMemory: tt.peak << 20}
		warnIfOverRequest(&r, tt.request<<20)
		if r.Warning != tt.want {
			t.Errorf("%d of %d MiB: got %q, want %q", tt.peak, tt.request, r.Warning, tt.want)
		}
	}
}
