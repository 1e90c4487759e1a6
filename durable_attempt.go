package mw

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/sys/ctxtime"
	"github.com/mwqueue/mw/task"
)

// A durableFunction is one attempt of a [Durable] handler.
type durableFunction struct {
	*journal.Function
	attempt   *attempt
	goroutine atomic.Uint64 // the goroutine that runs the handler
}

// runDurable loads the journal of an attempt, and calls a [Durable] handler with its middleware.
func runDurable(ctx context.Context, a *attempt, next Next) error {
	loaded, err := a.running.Journal().Declare(a.live)
	if err != nil {
		return journalError(err)
	}
	a.function = &durableFunction{Function: loaded, attempt: a}
	a.function.goroutine.Store(goroutineID())
	if len(loaded.Input) > 0 {
		a.payload = json.RawMessage(loaded.Input)
	}
	stoppable, stop := context.WithCancel(ctx)
	defer stop()
	err = next(leasedContext{stoppable, ctx})
	failure := ""
	if err != nil && err != ErrCancelled {
		failure = fmt.Sprint(err)
	}
	loaded.Return(stop, failure)
	if failure != "" {
		a.function.warnIfRetriesCannotHelp(ctx, err)
	}
	return err
}

// warnIfRetriesCannotHelp names the remedy for a handler's error that the task's retries do not cure.
func (f *durableFunction) warnIfRetriesCannotHelp(ctx context.Context, err error) {
	state := f.attempt.running.Journal().State()
	step, _ := errors.AsType[*StepError](err)
	switch {
	case step == nil || step.key.Kind != journal.Step || state.Halt != nil && !state.Halt.Cancelled:
	case f.IsReplayedFailure(step.key):
		parent.WarnIn(ctx, "final failure", fmt.Sprintf("the failed step %q did not run again, because the function had continued after it; "+
			`if no later call has compensated for it, use "mw resume --from" with its name`, step.Step))
	case state.Cancelled:
		parent.WarnIn(ctx, "compensation", fmt.Sprintf("the step %q failed after the cancellation, so the compensation is incomplete; "+
			`complete it with "mw resume"`, step.Step))
	}
}

// A leasedContext is derived from an attempt's context, whose Err method checks the worker's lease.
type leasedContext struct {
	context.Context
	attempt context.Context
}

func (c leasedContext) Err() error { return cmp.Or(c.attempt.Err(), c.Context.Err()) }

// functionOf returns the [Durable] function that makes a call. It returns nil inside a step.
func functionOf(ctx context.Context) *durableFunction {
	if a, ok := ctx.Value(attemptKey{}).(*attempt); ok && !isInStep(ctx) {
		return a.function
	}
	return nil
}

// requireFunction is like functionOf, for a call that needs the declaration.
func requireFunction(ctx context.Context, call journal.Key) (*durableFunction, error) {
	if f := functionOf(ctx); f != nil {
		return f, nil
	}
	j, _, err := journalOf(ctx, call)
	if err == nil {
		err = journalError(j.Abort(call, journal.Refusef("this call needs the option mw.Durable in mw.Define")))
	}
	return nil, err
}

// checkGoroutine fails the task if a call is concurrent with the handler. A suspension has only one wait, and calls
// that are numbered in the order of their goroutines could swap their outcomes.
func (f *durableFunction) checkGoroutine(kind, name string) error {
	if goroutineID() == f.goroutine.Load() {
		return nil
	}
	return f.Refuse(journal.Key{Kind: kind, Name: name}, "a durable function can wait, submit and send only on the handler's goroutine: "+
		"make the calls one after another, or wait for the first of several events with mw.Select")
}

// goroutineID parses the first line of a stack trace, such as "goroutine 7 [running]:".
func goroutineID() uint64 {
	line := make([]byte, 64)
	number, _, _ := bytes.Cut(bytes.TrimPrefix(line[:runtime.Stack(line, false)], []byte("goroutine ")), []byte(" "))
	id, _ := strconv.ParseUint(string(number), 10, 64)
	return id
}

// errorOf returns the error of a call that has returned an entry or halted the attempt. It is nil after a success.
func (f *durableFunction) errorOf(e journal.Entry, err error) error {
	halt, _ := errors.AsType[*journal.Halt](err)
	switch {
	case halt != nil && halt.Stopped:
		return context.Cause(f.attempt.live)
	case err != nil:
		return journalError(err)
	case e.Cancelled:
		return ErrCancelled
	case e.Failed:
		return newStepError(e)
	}
	return nil
}

// wait performs a sleep, a receive or a select.
func (f *durableFunction) wait(kind, name string, seconds *float64, cases []journal.Case) (e journal.Entry, err error) {
	if err = f.checkGoroutine(kind, name); err == nil {
		e, err = f.Wait(kind, name, seconds, cases)
	}
	return e, f.errorOf(e, err)
}

// cancelPatience limits how long a replayed step waits for the cancellation that has made it fail.
const cancelPatience = time.Second

func durableStep[T any](ctx context.Context, f *durableFunction, name string, policy task.Spec, run func(context.Context) (T, error)) (zero T, _ error) {
	e, err := f.Do(ctx, journal.Step, name, func(key journal.Key, tries int) (o journal.Outcome) {
		result, err := zero, context.Cause(ctx)
		if err == nil {
			result, err = run(stepContext(ctx, key))
		}
		if err != nil {
			o.Failure = describeFailure(ctx, err)
			if ctx.Err() == nil {
				o.Backoff = stepBackoff(policy, err, tries)
			}
			return o
		}
		if o.Value, err = json.Marshal(result); err != nil {
			o.Err = journal.Refusef("result: %v", err)
		} else if loss := findJSONLoss(result); loss.isCertain {
			o.Err = journal.Refusef("result: %s", loss.text)
		} else {
			loss.warn(ctx, key)
		}
		return o
	})
	if err == nil {
		warnIfInDoubt(ctx, f.attempt.running.Journal(), e.Key)
		f.TakeTurn(e.Key, func() bool { return goroutineID() != f.goroutine.Load() })
	}
	err = f.errorOf(e, err)
	// The failure that has cancelled an errgroup must be the group's first error in a replay too.
	if failure, ok := err.(*StepError); ok && failure.detail.AfterCancel {
		_ = ctxtime.Sleep(ctx, cancelPatience)
	}
	if err != nil {
		return zero, err
	}
	return decodeEntry[T](e, nil)
}

// stepBackoff returns the time until a failed step's next try, or 0 if the failure is final.
func stepBackoff(policy task.Spec, err error, earlierTries int) time.Duration {
	override := retryPolicyOf(err)
	if override.snoozed {
		return override.delay
	}
	return journal.NextTry(policy, task.Attempt{Permanent: override.permanent, Again: task.Duration(override.delay)}, earlierTries)
}

// A retryPolicy holds the effect of [Permanent], [RetryAfter] or [Snooze].
type retryPolicy struct {
	permanent, snoozed bool
	delay              time.Duration
}

func retryPolicyOf(err error) (p retryPolicy) {
	var override interface {
		RetryPolicy() (permanent, snoozed bool, delay time.Duration)
	}
	if errors.As(err, &override) {
		p.permanent, p.snoozed, p.delay = override.RetryPolicy()
	}
	return p
}

// inStepKey is the context key of the running step's [journal.Key].
type inStepKey struct{}

func isInStep(ctx context.Context) bool { return ctx.Value(inStepKey{}) != nil }

func stepContext(ctx context.Context, key journal.Key) context.Context {
	return parent.With(context.WithValue(ctx, inStepKey{}, key), parent.InStep(parent.From(ctx), key.String()))
}

// origin returns the idempotency key that the steps of a task keep after a resume.
func (a *attempt) origin() string {
	if a.function != nil {
		return a.function.Origin
	}
	progress, _ := a.running.Journal().Progress(a.live) // It fails only after the attempt has been stopped.
	return cmp.Or(progress.Origin, a.info.IdempotencyKey)
}
