package worker

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
)

// After the process was paused, a handler may detect the lost lease before the worker does. That
// must not count as a failure.
func TestHandlerThatDetectsLostLeaseIsInterrupted(t *testing.T) {
	ended, end := context.WithCancelCause(t.Context())
	end(ErrTimedOut)
	lost := Task{state: &handlerState{moved: new(atomic.Bool), s: new(coordinator.Session)}} // the zero session's lease has expired
	for _, tt := range []struct {
		name string
		ctx  context.Context
		task Task
		want task.Outcome
	}{
		{"failed", t.Context(), Task{}, task.OutcomeFailed},
		{"lost", t.Context(), lost, task.OutcomeInterrupted},
		{"timed out before", ended, lost, task.OutcomeTimedOut},
	} {
		var r task.Attempt
		recordError(tt.ctx, tt.task, inspectError(Permanent(errors.New("no"))), &r)
		if r.Outcome != tt.want || r.Permanent != (tt.want == task.OutcomeFailed) {
			t.Errorf("%s: the outcome is %s, permanent %v; want %s", tt.name, r.Outcome, r.Permanent, tt.want)
		}
	}
}

// The worker's context is still live in these cases, and the claim is valid again when the handler returns.
func TestHandlerThatSawItsClaimLostIsInterrupted(t *testing.T) {
	lost := errors.New("lost")
	handler := func(ctx context.Context, t Task) ([]byte, error) {
		t.state.moved.Store(true)
		held := t.Held()
		t.state.moved.Store(false)
		if held {
			return nil, nil
		}
		if t.Name == "in a step" {
			return nil, parent.From(ctx).(*parent.Attempt).Journal().Abort(journal.Key{Kind: journal.Step, Name: "charge"}, lost)
		}
		return nil, lost
	}
	inBubble(t, Config{Slots: 1, Handlers: map[string]Handler{"lose": handler}}, func(b bubble) {
		inst := b.instance("")
		for n, name := range []string{"in the handler", "in a step"} {
			b.create(task.PathPrefix, `{"handler":"lose","name":"`+name+`"}`)
			b.create(task.AssignmentPath(inst, taskNumber(n)), "")
			if err := b.s.AwaitGone(b.t.Context(), task.AssignmentPath(inst, taskNumber(n))); err != nil {
				b.t.Fatal(err)
			}
			data, _, err := b.s.Get(b.t.Context(), task.AttemptPath(taskNumber(n), 1))
			if a := task.ParseAttempt(data); err != nil || a.Outcome != task.OutcomeInterrupted || a.Charged != 0 {
				b.t.Errorf("%s: got %+v, %v, want an interruption that uses no retry", name, a, err)
			}
		}
	})
}

// A handler's error controls the retry, and its result is recorded in every case.
func TestHandlerErrorControlsRetry(t *testing.T) {
	broken := errors.New("broken")
	tests := []struct {
		name    string
		spec    string
		err     error
		want    task.Status // "" if the task runs again
		again   time.Duration
		charged int
	}{
		{"done", `,"retries":2`, nil, task.StatusDone, 0, 0},
		{"wrapped nil errors", `,"retries":2`, errors.Join(Permanent(nil), RetryAfter(time.Hour, nil)), task.StatusDone, 0, 0},
		{"permanent", `,"retries":2`, Permanent(broken), task.StatusFailed, 0, 1},
		{"later", `,"retries":2`, RetryAfter(time.Hour, broken), "", time.Hour, 1},
		{"later, without retries", "", RetryAfter(time.Hour, broken), task.StatusFailed, 0, 0},
		{"snoozed", "", Snooze(time.Minute), "", time.Minute, 0},
	}
	var err error
	handler := func(_ context.Context, t Task) ([]byte, error) {
		if t.Key != "k" {
			return nil, errors.New("the task has no key")
		}
		if t.SetResult(make([]byte, task.MaxResult+1)) == nil {
			return nil, errors.New("a result that is too long was taken")
		}
		_ = t.SetResult([]byte("left"))
		return nil, err
	}
	inBubble(t, Config{Slots: 1, Handlers: map[string]Handler{"decide": handler}}, func(b bubble) {
		inst := b.instance("")
		for n, tt := range tests {
			err = tt.err
			b.create(task.PathPrefix, `{"key":"k","handler":"decide"`+tt.spec+`}`)
			b.create(task.AssignmentPath(inst, taskNumber(n)), "")
			if err := b.s.AwaitGone(b.t.Context(), task.AssignmentPath(inst, taskNumber(n))); err != nil {
				b.t.Fatal(err)
			}
			data, _, err := b.s.Get(b.t.Context(), task.AttemptPath(taskNumber(n), 1))
			a := task.ParseAttempt(data)
			if err != nil || time.Duration(a.Again) != tt.again || a.Charged != tt.charged || string(a.Result) != "left" {
				b.t.Errorf("%s: %+v, %v", tt.name, a, err)
			}
			status, _, err := b.s.Get(b.t.Context(), task.StatusPath(taskNumber(n)))
			if task.ParseStatus(status) != tt.want || tt.want == "" && !errors.Is(err, coordinator.ErrNoNode) {
				b.t.Errorf("%s: status %q, want %q", tt.name, status, tt.want)
			}
		}
	})
}
