package mw

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api/runner"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker"
)

// These errors are the possible values of context.Cause for a handler's context. A handler must
// return promptly when its context is cancelled, because the worker has no other way to stop it.
var (
	// ErrCancelled means that the task was cancelled. A step or wait of a [Durable] function also returns it.
	ErrCancelled = runner.ErrCancelled

	// ErrTimedOut means that the task exceeded its [Timeout] or its [Expire] limit.
	ErrTimedOut = runner.ErrTimedOut

	// ErrStopping means that the worker is shutting down and its grace period is over. The task
	// will run again on another worker.
	ErrStopping = runner.ErrStopping

	// ErrLost means that the task was reassigned, or that the worker has been disconnected for so
	// long that the task may soon start on another worker.
	ErrLost = runner.ErrLost
)

// Permanent marks a handler's error as not retryable: the task fails even if it has retries left.
// Permanent returns nil if err is nil.
func Permanent(err error) error { return worker.Permanent(err) }

// RetryAfter wraps a handler's error so that the next retry starts after d, instead of after the
// usual backoff. It has no effect if the task has no retries left. RetryAfter returns nil if err is
// nil.
func RetryAfter(d time.Duration, err error) error { return worker.RetryAfter(d, err) }

// Snooze returns an error with which a handler postpones its task: the task runs again after d.
// Snoozing is not a failure and does not use up a retry, so it also works for tasks without
// retries.
func Snooze(d time.Duration) error { return worker.Snooze(d) }

// ErrSnoozed matches the errors that [Snooze] returns. [Middleware] that counts failures should
// ignore them.
var ErrSnoozed = worker.ErrSnoozed

// Report publishes a running task's progress. The ctx parameter is the handler's context, the part
// parameter is the completed fraction from 0 to 1, and the text parameter is a human-readable
// description. The latest report appears in "mw ps" and in [Status]. Report is cheap enough to call
// in a tight loop.
func Report(ctx context.Context, part float64, text string) {
	if a, ok := ctx.Value(attemptKey{}).(*attempt); ok && a.job != nil {
		a.job.Report(part, text)
		return
	}
	worker.Report(ctx, part, text)
}

// Info describes the task attempt that a handler is running. See [FromContext].
type Info struct {
	ID      string // "task-0000000042", or "task-0000000042.7" for an [Array] element
	Kind    string // the name passed to [Define]
	Attempt int    // the attempt number, starting at 1

	// Key is the value of [Key] or [Unique], or else a generated UUID. For an [Array] element, "/"
	// and the element's index follow. A later task may reuse the value of Unique, so deduplicate
	// requests with IdempotencyKey instead.
	Key string

	// IdempotencyKey is a UUID that is the same in every attempt, and that no other task or [Array]
	// element has. A handler can pass it to other services to deduplicate requests.
	// Inside a [Step], it also stays the same after "mw resume".
	IdempotencyKey string

	// StepKey is set inside a [Step]. It is a UUID for that call of the step, and stays the same across the step's
	// retries, the task's attempts and "mw resume".
	StepKey string

	// Fence is a fencing token that increases with every attempt, across all tasks. A service that
	// remembers the highest token it has seen can reject writes from a stale attempt.
	Fence int64

	Worker   string    // the worker instance that runs the attempt
	Deadline time.Time // the deadline of the handler's context; zero if there is none

	// ScheduledAt is the time for which a schedule submitted the task or its [Workflow], or else zero.
	ScheduledAt time.Time

	// If the handler runs as a hook, these fields describe the task that triggered the hook.
	// EndedOutput holds the end of that task's output, followed by a line with its error.
	EndedID     string
	EndedName   string
	EndedState  State
	EndedOutput string
}

// FromContext returns the [Info] of the running attempt. ctx must be a handler's context or derived
// from it; for any other context, FromContext returns the zero Info.
func FromContext(ctx context.Context) Info {
	a, ok := ctx.Value(attemptKey{}).(*attempt)
	if !ok {
		return Info{}
	}
	info := a.info
	if step, ok := ctx.Value(inStepKey{}).(journal.Key); ok {
		info.IdempotencyKey = a.origin()
		info.StepKey = journal.IdempotencyKey(info.IdempotencyKey, step)
	}
	return info
}

type attemptKey struct{}

// An attempt holds the input and output of one run of a handler.
type attempt struct {
	info      Info
	payload   json.RawMessage
	secrets   map[string]string
	labels    map[string]string
	stepsDir  string // holds the results of the steps that the task depends on
	result    []byte // the encoded result
	maxResult int    // size limit for result, in bytes

	running  *parent.Attempt  // holds the journal
	function *durableFunction // set if the handler is [Durable]
	live     context.Context  // the attempt's lifetime
	job      *runner.Job      // set on a remote worker
	clients  sync.Map         // see [Client.attemptAPI]

	enqueued atomic.Pointer[string] // see noteEnqueue
}

func newAttempt(kind string, t worker.Task) *attempt {
	a := &attempt{payload: t.Payload, secrets: t.Secrets, labels: t.Labels, stepsDir: t.Steps, maxResult: MaxResult, info: Info{
		ID: string(t.ID), Kind: kind, Attempt: t.Attempt, Key: t.Key, IdempotencyKey: t.IdempotencyKey,
		Fence: t.Fence, Worker: t.Worker, Deadline: t.Deadline, ScheduledAt: t.ScheduledAt,
		EndedID: string(t.EndedID), EndedName: t.EndedName, EndedState: State(t.EndedState), EndedOutput: t.EndedOutput,
	}}
	if t.Array {
		a.info.ID += "." + strconv.Itoa(t.Index)
		a.maxResult = array.MaxResult
	}
	if limit := t.ResultLimit(); limit > MaxResult { // the cluster has a blob store
		a.maxResult = limit
	}
	return a
}

// publicCause translates the cause with which the worker package cancelled a context into one of
// this package's exported errors, such as [ErrLost].
func publicCause(cause error, t worker.Task) error {
	switch {
	case errors.Is(cause, worker.ErrTimedOut), errors.Is(cause, worker.ErrExpired):
		return ErrTimedOut
	case errors.Is(cause, worker.ErrMoved) && !t.Moved():
		return ErrCancelled
	case errors.Is(cause, worker.ErrMoved), errors.Is(cause, coordinator.ErrSessionLost):
		return ErrLost
	}
	return ErrStopping
}

// An attemptContext is the context that is passed to a handler. It is cancelled when the worker
// package cancels its own context for the attempt, and publicCause translates the cause.
type attemptContext struct {
	context.Context
	task   worker.Task
	cancel context.CancelCauseFunc
}

// Err checks the worker's lease against the clock, in addition to the embedded context. Without
// that check, a process that resumes after a pause would get nil from Err until its timers fire.
func (c attemptContext) Err() error {
	if c.Context.Err() == nil && !c.task.Held() {
		c.cancel(ErrLost)
	}
	return c.Context.Err()
}

// newAttemptContext derives a handler's context from ctx, which the worker package provides. The
// caller must call the stop function when the handler has returned.
func newAttemptContext(ctx context.Context, t worker.Task, a *attempt) (handlerCtx attemptContext, stop func()) {
	inner, cancel := context.WithCancelCause(context.WithValue(context.WithoutCancel(ctx), attemptKey{}, a))
	stopAfterFunc := context.AfterFunc(ctx, func() {
		// Timeouts are left to the deadline that is set below.
		if cause := publicCause(context.Cause(ctx), t); cause != ErrTimedOut {
			cancel(cause)
		}
	})
	cancelDeadline := func() {}
	if !t.Deadline.IsZero() {
		inner, cancelDeadline = context.WithDeadlineCause(inner, t.Deadline, ErrTimedOut)
	}
	return attemptContext{inner, t, cancel}, func() {
		// After a timeout, wait until the worker package's timer has fired too, because that timer
		// decides whether the attempt is recorded as timed out.
		if context.Cause(inner) == ErrTimedOut {
			<-ctx.Done()
		}
		stopAfterFunc()
		cancelDeadline()
		cancel(nil)
	}
}
