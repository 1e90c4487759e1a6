package attempts

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
)

func TestFailureLogLines(t *testing.T) {
	const prefix, suffix = `{"level":"warn","task":"task-0000000042","attempt":2,`, `,"message":"attempt failed"}` + "\n"
	for _, tt := range []struct {
		attempt task.Attempt
		status  task.Status
		want    string // empty if nothing is logged
	}{
		{task.Attempt{Outcome: task.OutcomeFailed, Exit: 3}, "", `"outcome":"failed","exit":3,"retry":true`},
		{task.Attempt{Outcome: task.OutcomeFailed, Error: "no"}, task.StatusFailed, `"outcome":"failed","err":"no","retry":false`},
		{task.Attempt{Outcome: task.OutcomeTimedOut}, task.StatusTimedOut, `"outcome":"timed_out","retry":false`},
		{task.Attempt{Outcome: task.OutcomeFailed, Exit: task.ExitAgain}, task.StatusFailed, `"outcome":"failed","exit":75,"retry":false`},
		{task.Attempt{Outcome: task.OutcomeFailed, Exit: task.ExitAgain}, "", ""},
		{task.Attempt{Outcome: task.OutcomeDone}, task.StatusDone, ""},
		{task.Attempt{Outcome: task.OutcomeCancelled}, task.StatusCancelled, ""},
	} {
		var log bytes.Buffer
		f := FailureLog{Log: zerolog.New(&log)}
		f.Observe("task-0000000042", 2, &task.Spec{}, &tt.attempt, tt.status)
		f.Flush()
		if tt.want != "" {
			tt.want = prefix + tt.want + suffix
		}
		if log.String() != tt.want {
			t.Errorf("got %q, want %q", &log, tt.want)
		}
	}
}

func TestFailureLogIsRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		f := FailureLog{Log: zerolog.New(&log)}
		for range 2 { // the second window starts afresh
			log.Reset()
			for range 100_000 {
				f.Observe("task-0000000042", 1, &task.Spec{}, &task.Attempt{Outcome: task.OutcomeFailed}, task.StatusFailed)
			}
			time.Sleep(failureLogWindow)
			synctest.Wait()
			if got := log.String(); strings.Count(got, "\n") != 11 || !strings.Contains(got, `"suppressed":99990,`) {
				t.Errorf("got %s, want 10 failures and a count of the other 99990", got)
			}
		}
	})
}

func TestInterruptionsAndCancellationsDoNotHideAFailure(t *testing.T) {
	var log bytes.Buffer
	f := FailureLog{Log: zerolog.New(&log)}
	for range failureLogBurst {
		f.ObserveFunction(FunctionEnd{Outcome: task.OutcomeInterrupted})
		f.ObserveFunction(FunctionEnd{Outcome: task.OutcomeCancelled})
	}
	f.ObserveFunction(FunctionEnd{Outcome: task.OutcomeFailed})
	f.Flush()
	if got := log.String(); strings.Count(got, `"outcome"`) != 2*failureLogBurst+1 {
		t.Errorf("got %s, want an entry for each attempt", got)
	}
}
