package worker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
	"github.com/mwqueue/mw/worker/output"
)

func TestCommandRecord(t *testing.T) {
	tests := []struct {
		name    string
		ended   guard.End
		cause   error
		charged bool
		want    task.Outcome
		exit    int
	}{
		{name: "exit 0", want: task.OutcomeDone},
		{name: "exit 3", ended: guard.End{Code: 3}, want: task.OutcomeFailed, exit: 3},
		{name: "signal", ended: guard.End{Signal: 9}, want: task.OutcomeFailed, exit: 137},
		{name: "timed out", ended: guard.End{Signal: 15}, cause: ErrTimedOut, want: task.OutcomeTimedOut, exit: 143},
		{name: "cancelled", ended: guard.End{Signal: 15}, cause: ErrMoved, want: task.OutcomeCancelled, exit: 143},
		{name: "stopped", cause: ErrStopped, want: task.OutcomeInterrupted},
		{name: "fenced", ended: guard.End{Revoked: true, Signal: 9}, want: task.OutcomeInterrupted, exit: 137},
		{name: "stuck in the kernel", ended: guard.End{Signal: 9, Stuck: true}, cause: ErrTimedOut, want: task.OutcomeTimedOut, exit: 137},
		{name: "guard died, task is blamed", ended: guard.End{GuardDied: true}, charged: true, want: task.OutcomeLost},
		{name: "guard died, task is not blamed", ended: guard.End{GuardDied: true}, want: task.OutcomeInterrupted},
	}
	for _, tt := range tests {
		if r := commandRecord(tt.ended, tt.cause, tt.charged); r.Outcome != tt.want || r.Exit != tt.exit {
			t.Errorf("%s: %+v, want %s, exit %d", tt.name, r, tt.want, tt.exit)
		}
	}
}

// If an attempt is aborted while no guard is running, its command cannot have started.
func TestOutcomeWithoutAGuard(t *testing.T) {
	broken := errors.New("no guard process")
	tests := []struct {
		cause error
		want  task.Outcome // empty if the task is handed back
		fault bool         // the worker is at fault
	}{
		{cause: ErrMoved, want: task.OutcomeCancelled},
		{cause: ErrStopped},
		{cause: coordinator.ErrSessionLost},
		{cause: ErrTimedOut, fault: true},
		{cause: nil, fault: true},
	}
	for _, tt := range tests {
		if r, err := launchFailure(tt.cause, broken); r.Outcome != tt.want || (err == nil) != (tt.want != "") || errors.Is(err, broken) != tt.fault {
			t.Errorf("%v: %q, %v, want %q", tt.cause, r.Outcome, err, tt.want)
		}
	}
}

// If the worker stops while it copies a task's files to the shared directory, the task must not be
// recorded as done.
func TestTaskIsNotDoneWithoutItsFiles(t *testing.T) {
	shared, err := os.MkdirTemp("/dev/shm", "mw-test-")
	if err != nil {
		t.Skip("there is no second disk; not tested: files that are being copied when the worker stops")
	}
	defer os.RemoveAll(shared)
	if err := os.Link(os.Args[0], filepath.Join(shared, "link")); !errors.Is(err, syscall.EXDEV) {
		t.Skip("there is no second disk; not tested: files that are being copied when the worker stops")
	}
	outputs, err := output.Open(output.Config{Dir: filepath.Join(shared, "output"), Total: 1 << 30})
	if err != nil {
		t.Fatal(err)
	}
	defer outputs.Close()
	w := &Worker{dir: &directory{outputs: outputs}}
	tests := []struct {
		name  string
		cause error
		want  task.Outcome
		files int
		size  int64
	}{
		{name: "stopped", cause: ErrStopped, want: task.OutcomeInterrupted},
		{name: "cancelled", cause: ErrMoved, want: task.OutcomeDone, files: 1},
		{name: "not interrupted", want: task.OutcomeDone, files: 1},
		{name: "over the quota", size: 2 << 30, want: task.OutcomeFailed},
	}
	for i, tt := range tests {
		dir := filepath.Join(t.TempDir(), "scratch")
		large := filepath.Join(dir, "large")
		if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(large, nil, 0o600), os.Truncate(large, max(tt.size, 16<<20))); err != nil {
			t.Fatal(err)
		}
		live, cancel := context.WithCancelCause(t.Context())
		if tt.cause != nil {
			cancel(tt.cause)
		}
		r := task.Attempt{Outcome: task.OutcomeDone}
		w.keepFiles(live, &attempt{tree: "t", task: "task-0000000001", number: i + 1}, dir, &r)
		if r.Outcome != tt.want || r.Files != tt.files || r.Permanent != (tt.want == task.OutcomeFailed) {
			t.Errorf("%s: %s with %d files (%s), want %s with %d", tt.name, r.Outcome, r.Files, r.Error, tt.want, tt.files)
		}
		cancel(nil)
	}
}

// If the worker stops while it copies a task's files, the copy gets the same grace period as a
// command.
func TestWithGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		live, stop := context.WithCancelCause(t.Context())
		ctx, cancel := withGracePeriod(live, time.Minute)
		defer cancel()
		stop(ErrStopped)
		began := time.Now()
		<-ctx.Done()
		if took := time.Since(began); took != time.Minute || !errors.Is(context.Cause(ctx), ErrStopped) {
			t.Errorf("ended after %v: %v", took, context.Cause(ctx))
		}
	})
}

func TestEnvironPrecedence(t *testing.T) {
	base := []string{"HOME=/home/w", "A=worker", "A1=worker", "LANG=C", "LANG=C.UTF-8", "no variable", "MW_NAME=worker", "MW_FENCE=worker"}
	a := &attempt{instance: "w-1", task: "task-0000000042", number: 2, fence: 7, result: "/r", spec: task.Spec{
		Env: map[string]string{"A": "spec=1", "PATH": "/spec", "PWD": "/spec", "MW_AFTER": "spec", "MW_DEADLINE": "spec", "EMPTY": ""},
	}}
	want := []string{
		"A1=worker", "A=spec=1", "EMPTY=", "HOME=/home/w", "LANG=C.UTF-8",
		"MW_ATTEMPT=2", "MW_FENCE=7", "MW_QUEUE=default", "MW_RESULT=/r", "MW_TASK_ID=task-0000000042", "MW_WORKER=w-1",
		"PATH=/spec", "PWD=/scratch",
	}
	if diff := cmp.Diff(want, environ(base, a, "/scratch", time.Time{})); diff != "" {
		t.Errorf("environment (-want +got):\n%s", diff)
	}
}

func TestEnvironHasTheAttemptsOwnTolerance(t *testing.T) {
	for tolerance, want := range map[time.Duration]string{0: "", 5 * time.Minute: "5m0s"} {
		a := &attempt{assigned: task.Assignment{LostAfter: task.Duration(tolerance)}}
		env := environ([]string{"MW_OUTAGE_TOLERANCE=1h"}, a, "/scratch", time.Time{})
		if got := lookupEnv(env, "MW_OUTAGE_TOLERANCE"); got != want {
			t.Errorf("MW_OUTAGE_TOLERANCE = %q, want %q", got, want)
		}
	}
}

func TestClassifyStartError(t *testing.T) {
	tests := []struct {
		end  guard.End
		exit int // the task's exit code; 0 if the worker is at fault
	}{
		{guard.End{Errno: syscall.ENOENT}, 127},
		{guard.End{Errno: syscall.EACCES}, 126},
		{guard.End{Errno: syscall.ENOEXEC}, 126},
		{guard.End{Errno: syscall.E2BIG}, 126},
		{guard.End{Errno: syscall.EAGAIN}, 0},
		{guard.End{Errno: syscall.ENOMEM}, 0},
		{guard.End{Errno: syscall.EMFILE}, 0},
		{guard.End{Errno: syscall.EACCES, GuardFault: true}, 0},
		{guard.End{GuardDied: true, Unstarted: true}, 0},
	}
	for _, tt := range tests {
		t.Run(fmt.Sprint(syscall.Errno(tt.end.Errno), tt.end.GuardFault), func(t *testing.T) {
			err := classifyStartError(tt.end, "/bin/x")
			e, _ := errors.AsType[*startError](err)
			if (e == nil) != (tt.exit == 0) || e != nil && e.exit != tt.exit {
				t.Errorf("notStarted = %v, want exit %d", err, tt.exit)
			}
		})
	}
}

func TestExportedVariableOverridesTheItem(t *testing.T) {
	a := &attempt{}
	a.unit, a.exported = &unit{}, []string{"MW_ITEM=own"}
	a.spec.Env = map[string]string{"MW_ITEM": "7", "MW_ITEM_JSON": "7"}
	env := environ([]string{"MW_ITEM_JSON=worker"}, a, "/scratch", time.Time{})
	if got := lookupEnv(env, "MW_ITEM") + " " + lookupEnv(env, "MW_ITEM_JSON"); got != "own 7" {
		t.Errorf("MW_ITEM and MW_ITEM_JSON = %q, want %q", got, "own 7")
	}
}
