package worker

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
)

func TestRecordLeftovers(t *testing.T) {
	const done, failed = task.OutcomeDone, task.OutcomeFailed
	for _, tt := range []struct {
		name           string
		end            guard.End
		cause          error
		wait           time.Duration
		want           task.Outcome
		isFinal, warns bool
	}{
		{name: "jobs have finished", end: guard.End{JobsFinished: true}, wait: time.Second, want: done},
		{name: "killed job", end: guard.End{Leftovers: 1}, wait: time.Second, want: failed, isFinal: true},
		{name: "daemon", end: guard.End{Leftovers: 1, JobsFinished: true}, wait: time.Second, want: done, warns: true},
		{name: "job script", end: guard.End{Leftovers: 1}, want: done, warns: true},
		{name: "own failure", end: guard.End{Leftovers: 1, Code: 3}, wait: time.Second, want: failed, warns: true},
		{name: "signal", end: guard.End{Leftovers: 1, Signal: syscall.SIGKILL}, wait: time.Second, want: failed},
		{name: "timeout", end: guard.End{Leftovers: 1}, cause: ErrTimedOut, wait: time.Second, want: task.OutcomeTimedOut, isFinal: true},
		{name: "timeout after a failure", end: guard.End{Leftovers: 1, Code: 3}, cause: ErrTimedOut, wait: time.Second, want: task.OutcomeTimedOut},
		{name: "revoked", end: guard.End{Leftovers: 1, Revoked: true}, wait: time.Second, want: task.OutcomeInterrupted},
	} {
		r := commandRecord(tt.end, tt.cause, false)
		(&commandEnd{End: tt.end, cause: tt.cause}).recordLeftovers(&r, tt.wait)
		namesWait := strings.Contains(r.Error, `"wait"`)
		if r.Outcome != tt.want || r.Permanent != tt.isFinal || namesWait != tt.isFinal || warning.Has(r, warning.LeftoverProcesses) != tt.warns {
			t.Errorf("%s: got %+v", tt.name, r)
		}
	}
}
