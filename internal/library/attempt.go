package library

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker"
)

// These errors are the causes with which a handler's context is cancelled.
var (
	ErrCancelled = errors.New("mw: the task was cancelled")
	ErrTimedOut  = errors.New("mw: the task has timed out")
	ErrStopping  = errors.New("mw: the worker is shutting down")
	ErrLost      = errors.New("mw: the worker has lost its claim on the task")
)

// A Handler runs an attempt and sets its result.
type Handler = func(context.Context, *Attempt) error

// Info has the fields of mw.Info, which documents them.
type Info struct {
	ID, Kind                                    string
	Attempt                                     int
	Key, IdempotencyKey, StepKey                string
	Fence                                       int64
	Worker                                      string
	Deadline, ScheduledAt                       time.Time
	EndedID, EndedName, EndedState, EndedOutput string
	LastAttempt                                 bool
}

type attemptKey struct{}

// An Attempt holds the input and output of one run of a handler.
type Attempt struct {
	Info      Info
	Payload   json.RawMessage
	Secrets   map[string]string
	Labels    map[string]string
	Queue     string
	Result    []byte // the encoded result
	MaxResult int    // size limit for Result, in bytes

	stepsDir string          // holds the results of the steps that the task depends on
	running  *parent.Attempt // holds the journal
	function *Function       // set if the handler is durable
	live     context.Context // the attempt's lifetime
	job      *remoteJob      // set on a remote worker
	cluster  string          // that worker's [Client].cluster
	clients  sync.Map        // see [Client.attemptAPI]
}

// AttemptFrom returns the attempt of a handler's context, or nil for any other context.
func AttemptFrom(ctx context.Context) *Attempt {
	a, _ := ctx.Value(attemptKey{}).(*Attempt)
	return a
}

// InfoFrom implements mw.FromContext.
func InfoFrom(ctx context.Context) Info {
	a, ok := ctx.Value(attemptKey{}).(*Attempt)
	if !ok {
		return Info{}
	}
	info := a.Info
	info.LastAttempt = info.LastAttempt && a.running.IsLast()
	if step, ok := ctx.Value(inStepKey{}).(journal.Key); ok {
		info.IdempotencyKey = a.function.Origin
		info.StepKey = journal.IdempotencyKey(info.IdempotencyKey, step)
	}
	return info
}

// Report implements mw.Report.
func Report(ctx context.Context, part float64, text string) {
	if a, ok := ctx.Value(attemptKey{}).(*Attempt); ok && a.job != nil {
		a.job.Report(part, text)
		return
	}
	worker.Report(ctx, part, text)
}

// run calls a handler with the attempt's context.
func (a *Attempt) run(ctx context.Context, handle Handler) (err error) {
	a.running, _ = parent.From(ctx).(*parent.Attempt)
	a.live, a.Info.LastAttempt = ctx, a.running.IsLast()
	defer func() { err = a.finishStream(err) }()
	return handle(ctx, a)
}

func newAttempt(kind string, t worker.Task) *Attempt {
	a := &Attempt{Payload: t.Payload, Secrets: t.Secrets, Labels: t.Labels, stepsDir: t.Steps, MaxResult: task.MaxResult, Info: Info{
		ID: string(t.ID), Kind: kind, Attempt: t.Attempt, Key: t.Key, IdempotencyKey: t.IdempotencyKey,
		Fence: t.Fence, Worker: t.Worker, Deadline: t.Deadline, ScheduledAt: t.ScheduledAt,
		EndedID: string(t.EndedID), EndedName: t.EndedName, EndedState: string(t.EndedState), EndedOutput: t.EndedOutput,
	}}
	a.Queue = t.Queue
	if t.Array {
		a.Info.ID += "." + strconv.Itoa(t.Index)
		a.MaxResult = array.MaxResult
	}
	if limit := t.ResultLimit(); limit > task.MaxResult { // the cluster has a blob store
		a.MaxResult = limit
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
func newAttemptContext(ctx context.Context, t worker.Task, a *Attempt) (handlerCtx attemptContext, stop func()) {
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

// NativeHandler adapts a handler to the worker package.
func NativeHandler(kind string, handle Handler) worker.Handler {
	return func(ctx context.Context, t worker.Task) ([]byte, error) {
		a := newAttempt(kind, t)
		ctx, stop := newAttemptContext(ctx, t, a)
		defer stop()
		if err := a.run(ctx, handle); err != nil {
			return nil, err
		}
		return nil, t.SetResult(a.Result)
	}
}
