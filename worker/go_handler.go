package worker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
	"github.com/mwqueue/mw/worker/internal/progress"
)

// ErrAgain requests a retry that does not count against the task's retries, like exit code 75 of a
// command. A handler returns it, or an error that wraps it. A task that allows no retries fails
// instead.
var ErrAgain = errors.New("worker: retry requested")

// Handler runs a task in the worker's process. The returned bytes are stored as the attempt's
// stdout. An error or a panic fails the attempt.
//
// A failed attempt is retried according to the task's spec, unless the error overrides that; see
// [Permanent], [RetryAfter] and [Snooze].
//
// A handler must return promptly when ctx is done. The worker cannot stop it otherwise, and it
// occupies its slot until it returns. context.Cause(ctx) is ErrTimedOut, ErrExpired, ErrStopped or
// ErrMoved, or wraps coordinator.ErrSessionLost. If a handler returns nil despite the cancellation,
// the task is done, provided that the attempt can still be recorded.
type Handler func(ctx context.Context, t Task) ([]byte, error)

// Task describes the attempt that a handler runs.
type Task struct {
	ID       task.ID
	Name     string          // display name
	Key      string          // the submitter's key, plus "/" and Index for an element; generated if there is none
	Payload  json.RawMessage // from the spec
	Attempt  int             // starts at 1
	Fence    int64           // fencing token; increases with every assignment in the cluster
	Worker   string          // name of the worker instance
	Deadline time.Time       // zero if there is no deadline
	GPUs     []string        // indexes or UUIDs of the GPUs allocated to the task
	Array    bool            // true for an array element, whose index is in the Index field
	Index    int
	Queue    string

	// IdempotencyKey is a UUID that is the same in every attempt, and that no other task or array
	// element has. Unlike Key, it is never reused.
	IdempotencyKey string

	// Labels holds a copy of the task's labels.
	Labels map[string]string

	// After is the path of a directory that holds the results of the task's dependencies, one file
	// per task or array element. It is "" if the task has no dependencies.
	After string

	// Steps is the path of a directory with the same results under the names of their steps. It is ""
	// unless the task is a step of a workflow and has dependencies.
	Steps string

	// ScheduledAt is the time for which a schedule submitted the task or its workflow, or zero.
	ScheduledAt time.Time

	// In a hook, these fields describe the task that triggered the hook. EndedOutput holds the end of
	// that task's output, followed by a line that describes how the task ended.
	EndedID     task.ID
	EndedName   string
	EndedState  task.Status
	EndedOutput string

	// Secrets holds the values of the task's secrets, under the keys of [task.Spec].Secrets. The
	// worker masks them in the handler's output, progress and error, but not in its logs. A result
	// that contains a secret fails the task.
	Secrets map[string]string

	state *handlerState // nil if a test constructed the Task
}

// handlerState is the state that a running handler shares with the worker.
type handlerState struct {
	result   atomic.Pointer[[]byte]
	moved    *atomic.Bool // same as attempt.moved
	s        *coordinator.Session
	file     func() string // returns the path of the result file
	limit    int           // see Task.ResultLimit
	usedFile atomic.Bool   // the handler called ResultFile
	sawLoss  atomic.Bool   // Task.Held has returned false
}

// SetResult sets the task's result, which dependent tasks and waiting clients can read. It returns
// an error if the result is longer than [Task.ResultLimit].
func (t Task) SetResult(result []byte) error {
	if len(result) > t.ResultLimit() {
		return errLongResult(int64(len(result)), t.ResultLimit())
	}
	if t.state != nil {
		t.state.result.Store(&result)
	}
	return nil
}

// ResultLimit returns the maximum size of a result: [task.MaxResult], or 64 MiB if the cluster has a
// blob store.
func (t Task) ResultLimit() int {
	if t.state == nil {
		return task.MaxResult
	}
	return max(t.state.limit, task.MaxResult)
}

// ResultFile returns the path of a file to which the handler, or a program that it starts, can
// write the result instead of calling SetResult. It returns "" for a Task that a test constructed.
func (t Task) ResultFile() string {
	if t.state == nil || t.state.file == nil {
		return ""
	}
	t.state.usedFile.Store(true)
	return t.state.file()
}

// Moved reports whether the task was reassigned to another worker, as opposed to cancelled. It is
// meaningful once the context has been cancelled with [ErrMoved].
func (t Task) Moved() bool { return t.state != nil && t.state.moved.Load() }

// Held reports whether this attempt still owns the task, which means that no other attempt can have
// started. It checks the session lease against the local clock and makes no request. After a long
// pause of the process, Held returns false even before the context is cancelled. The process may
// also be paused right after Held returns true, so external systems should reject writes that carry
// an older Task.Fence.
func (t Task) Held() bool {
	if t.state == nil || t.state.s == nil || !t.state.moved.Load() && time.Now().Before(t.state.s.Lease()) {
		return true
	}
	t.state.sawLoss.Store(true)
	return false
}

// stopCause returns the reason why a handler had to stop, or nil. A handler can detect a lost lease before ctx is
// cancelled, and a late response can renew that lease afterward.
func stopCause(ctx context.Context, t Task) error {
	if ctx.Err() == nil && (!t.Held() || t.state != nil && t.state.sawLoss.Load()) {
		return coordinator.ErrSessionLost
	}
	return context.Cause(ctx)
}

// runHandler runs an attempt with a Go handler.
func (w *Worker) runHandler(ctx context.Context, a *attempt, deadline time.Time) (task.Attempt, error) {
	h := w.cfg.Handlers[a.spec.Handler]
	if h == nil {
		return startFailure(&startError{exitNotFound, fmt.Errorf("this worker has no handler %q", a.spec.Handler)})
	}
	state := handlerState{limit: w.blobs.resultLimit(ctx), moved: a.moved, s: a.session, file: func() string { return w.dir.attemptPath(a, resultSuffix) }}
	key := a.idempotencyKey()
	t := Task{
		ID: a.task, Name: a.spec.Name, Key: a.submitKey(key), IdempotencyKey: key, Payload: a.spec.Payload, Attempt: a.ordinal(),
		Fence: a.fence, Worker: a.instance, Deadline: deadline, GPUs: a.gpus.IDs,
		After: a.afterDir, Steps: a.stepsDir(), ScheduledAt: a.spec.ScheduledAt, Array: a.unit != nil, Index: a.index(), Secrets: maps.Clone(a.secrets), Labels: maps.Clone(a.spec.Labels), state: &state,
	}
	t.Queue = a.spec.QueueName()
	if t.EndedID = a.spec.HookOf; t.EndedID != "" {
		t.EndedName, t.EndedState, t.EndedOutput = a.spec.Env["MW_ENDED_NAME"], task.Status(a.spec.Env["MW_ENDED_STATE"]), a.endedText
	}
	if a.spec.Owner != "" && task.CheckOwner(a.spec.Owner) == nil { // the tasks that the handler submits get the same owner
		ctx = caller.With(ctx, caller.Identity{Name: a.spec.Owner})
	}
	if a.api != nil {
		credential := a.credential()
		credential.Cluster = strings.Join(w.cfg.Coordinator.Servers, ",") + w.cfg.Coordinator.Chroot
		ctx = parent.WithCredential(ctx, credential)
	}
	ctx, remove := w.commands.addHandler(ctx, a)
	defer remove()
	out, failure := callHandler(context.WithValue(parent.With(ctx, a.parent), progressKey{}, a.progress), h, t)

	var stack []byte
	if failure != nil {
		stack = failure.stack
	}
	r := task.Attempt{Outcome: task.OutcomeDone}
	out, stack = attempts.MaskStdout(a.mask, out, &r), a.mask.Bytes(stack)
	r.StdoutBytes, r.StderrBytes = int64(len(out)), int64(len(stack))
	r.Stdout, r.Stderr = guard.Tails(out, stack)
	// Write the output to a file, unless it is an array element's short output, which goes into the
	// element log.
	if a.unit == nil || len(r.Stdout) < len(out) {
		if err := w.dir.outputs.Write(a.output(), "stdout", out); err != nil {
			r.Error = "stdout not kept: " + err.Error()
		}
		w.dir.outputs.Added(r.Error, r.StdoutBytes)
	}
	if failure != nil {
		recordError(ctx, t, failure, &r)
	}
	if result := state.result.Load(); result != nil {
		r.Result = *result
	}
	if state.usedFile.Load() {
		takeResult(state.file(), state.limit, &r)
	}
	cause := context.Cause(ctx)
	if failure != nil || a.parent.JournalState().Halt != nil {
		cause = stopCause(ctx, t)
	}
	a.recordJournal(cause, &r)
	a.handlerEnd = handlerEnd{stack: stack, cause: cause}
	return r, nil
}

// A handlerEnd holds the details of a handler's end that the log needs, and that the attempt's record lacks.
type handlerEnd struct {
	stack []byte // of a panic, masked
	cause error  // why the worker has stopped the handler, or nil
}

// logFunctionEnd writes the entry of a handler's attempt, unless the attempt has succeeded or has postponed its task.
// An empty status means that the task runs again.
func (w *Worker) logFunctionEnd(a *attempt, r *task.Attempt, status task.Status) {
	outcome, retry := r.Outcome, status == ""
	switch {
	case a.moved.Load(): // The attempt is not recorded.
		outcome, retry = task.OutcomeInterrupted, !a.spec.AtMostOnce
	case outcome == task.OutcomeDone, outcome == task.OutcomeFailed && r.Exit == task.ExitAgain && retry:
		return
	case status == task.StatusCancelled:
		outcome = task.OutcomeCancelled
	}
	w.failures.ObserveFunction(attempts.FunctionEnd{
		Worker: a.instance, Task: a.displayID(), Handler: a.spec.Handler, Attempt: a.ordinal(),
		Outcome: outcome, Exit: r.Exit, Error: r.Error, Stack: a.handlerEnd.stack, Cause: a.handlerEnd.cause,
		Retry: retry, Delay: time.Duration(r.Again), Expires: a.expires,
	})
}

// recordError sets the outcome of an attempt whose handler failed.
func recordError(ctx context.Context, t Task, f *handlerFailure, r *task.Attempt) {
	r.Outcome, r.Exit, r.Error = task.OutcomeFailed, f.exit(), f.text
	if cause := stopCause(ctx, t); cause != nil {
		r.Outcome = outcomeOf(cause)
	} else if f.retry != nil {
		f.retry.record(r)
	}
}

// A PanicError holds the value and stack trace of a handler's panic. A handler that returns a
// PanicError is recorded as if it had panicked.
type PanicError struct {
	Value any
	Stack []byte
}

func (e *PanicError) Error() string { return fmt.Sprintf("panic: %v", e.Value) }

var goexitFailure = &handlerFailure{text: "the handler called runtime.Goexit"}

// callHandler calls h in a separate goroutine, so that runtime.Goexit cannot terminate the caller.
// The failure is nil if h returned no error.
func callHandler(ctx context.Context, h Handler, t Task) (out []byte, failure *handlerFailure) {
	c := handlerCalls.Get().(*handlerCall)
	c.task, c.done = t, make(chan struct{})
	go c.run(ctx, h)
	<-c.done
	out, failure = c.out, c.failure
	*c = handlerCall{}
	handlerCalls.Put(c)
	return out, failure
}

// A handlerCall passes a task to a handler's goroutine, and the handler's results back.
type handlerCall struct {
	task    Task
	out     []byte
	failure *handlerFailure
	done    chan struct{} // closed when the results are set
}

var handlerCalls = sync.Pool{New: func() any { return new(handlerCall) }}

func (c *handlerCall) run(ctx context.Context, h Handler) {
	defer close(c.done)
	c.failure = goexitFailure
	defer func() {
		if v := recover(); v != nil {
			c.out, c.failure = nil, inspectError(&PanicError{v, debug.Stack()})
		}
	}()
	var err error
	c.out, err = h(ctx, c.task)
	c.failure = inspectError(err)
}

// Permanent wraps err so that a [Handler] that returns it fails the task without further retries.
// It returns nil if err is nil.
func Permanent(err error) error { return newRetryError(retryError{err: err, permanent: true}) }

// RetryAfter wraps err so that a [Handler] that returns it is retried after d instead of the spec's
// Backoff, provided that the task has retries left. It returns nil if err is nil.
func RetryAfter(d time.Duration, err error) error {
	return newRetryError(retryError{err: err, delay: clampDelay(d)})
}

// Snooze returns an error with which a [Handler] postpones its task by d. Snoozing does not use up
// a retry, and also works for tasks without retries. An AtMostOnce task cannot be snoozed and fails
// instead.
func Snooze(d time.Duration) error {
	return &retryError{err: fmt.Errorf("snoozed for %v", d), delay: clampDelay(d), snoozed: true}
}

// ErrSnoozed matches the errors returned by [Snooze], for use with errors.Is.
var ErrSnoozed = errors.New("worker: snoozed")

// clampDelay raises d to the shortest delay that an attempt record can store.
func clampDelay(d time.Duration) time.Duration { return max(d, time.Millisecond) }

// A retryError is a handler error that overrides the task's retry policy.
type retryError struct {
	err       error
	permanent bool
	delay     time.Duration // 0 means the spec's backoff
	snoozed   bool          // the attempt does not use up a retry
}

func newRetryError(d retryError) error {
	if d.err == nil { // lets a handler write "return Permanent(save(x))"
		return nil
	}
	return &d
}

func (d *retryError) Error() string { return d.err.Error() }

func (d *retryError) Unwrap() error { return d.err }

func (d *retryError) Is(target error) bool { return target == ErrSnoozed && d.snoozed }

// RetryPolicy returns the override. The remote worker of package mw calls it through an interface.
func (d *retryError) RetryPolicy() (permanent, snoozed bool, delay time.Duration) {
	return d.permanent, d.snoozed, d.delay
}

// record copies the retry override into the attempt record, where [task.Spec.Conclude] reads it.
func (d *retryError) record(r *task.Attempt) {
	r.Permanent, r.Again = d.permanent, task.Duration(d.delay)
	if d.snoozed {
		r.Exit = task.ExitAgain
	}
}

// progressKey is the context key of a [Handler]'s *progress.Attempt.
type progressKey struct{}

// Report publishes the progress of the task whose [Handler] received ctx. The part parameter is the
// completed fraction, from 0 to 1. The text parameter is a status message, truncated to one line of
// 200 characters. "mw ps" and "mw status" show the latest report. Report takes less than a
// microsecond, and does nothing if ctx is not a handler's context.
func Report(ctx context.Context, part float64, text string) {
	if a, ok := ctx.Value(progressKey{}).(*progress.Attempt); ok {
		a.Say(part, text)
	}
}

// A handlerFailure holds all that the worker needs from a handler's error. The methods of an error
// are the user's code and may panic, so only inspectError calls them.
type handlerFailure struct {
	text  string
	stack []byte      // set for a [PanicError]
	again bool        // the error matches [ErrAgain]
	retry *retryError // nil unless the error overrides the retry policy
}

// inspectError describes a handler's error, or returns nil if err is nil. If a method of err
// panics, the result describes that panic.
func inspectError(err error) (f *handlerFailure) {
	if err == nil {
		return nil
	}
	f = new(handlerFailure)
	defer func() {
		if v := recover(); v != nil {
			f.text, f.stack = attempts.DescribeBrokenError(err, v), debug.Stack()
		}
	}()
	f.retry, _ = errors.AsType[*retryError](err)
	f.text, f.again = err.Error(), errors.Is(err, ErrAgain)
	if p, ok := errors.AsType[*PanicError](err); ok {
		f.stack = p.Stack
	}
	return f
}

// exit returns the exit code to record for the failure.
func (f *handlerFailure) exit() int {
	if f.again {
		return task.ExitAgain
	}
	return 1
}

// idempotencyKey returns a UUID that identifies the attempt's task or array element. Every worker
// computes the same value for every attempt. The tree ID separates clusters. The submitter's key,
// which is usually random, separates tasks that get the same ID after a backup was restored.
func (a *attempt) idempotencyKey() string {
	return attempts.IdempotencyKey(a.tree, a.id(), a.spec.Key)
}

// submitKey returns the value of [Task].Key, given the attempt's idempotency key.
func (a *attempt) submitKey(idempotencyKey string) string {
	switch {
	case a.spec.Key == "": // a scheduled, resubmitted or hand-written task, or a hook
		return idempotencyKey
	case a.unit != nil:
		return caller.UnscopedKey(a.spec.Key) + "/" + strconv.Itoa(a.index())
	}
	return caller.UnscopedKey(a.spec.Key)
}
