package mw

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"time"

	"github.com/mwqueue/mw/internal/library"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/task"
)

var (
	// ErrSuspended matches the error with which a wait, such as [Sleep] or [Receive], ends an attempt. The handler must
	// return. It starts again from the top when the wait is over, whatever it has returned. The error also matches
	// [ErrSnoozed].
	ErrSuspended error = library.ErrSuspended

	// ErrNoMessage means that a [Receive] has timed out.
	ErrNoMessage = library.ErrNoMessage
)

// Forever is the timeout of a [Receive] that never times out.
const Forever time.Duration = math.MaxInt64

// Durable declares that a kind's handler is a durable function. It is an option of [Define], and takes effect in the
// worker. In any other handler, [Step], [Sleep], [Receive] and [Select] fail the task without a retry.
//
// The task's journal records the outcome of every [Step], [Sleep], [Receive], [Select], submit, send and wait for
// another task. After a suspension, a crash or a retry, the handler starts again from the top, and these calls return
// their recorded outcomes. Submits, sends and waits ignore the cancellation of a context that the handler has derived.
//
// Only steps may run on other goroutines. A replay delivers their outcomes in the recorded order, so a race between
// steps, or between a step and a timer, has the same winner.
//
// If the task is cancelled, a running attempt is stopped. The handler starts again, and its unfinished step or wait
// returns [ErrCancelled]. It can then run further steps for one minute, or for the task's Grace. The task ends as
// [Cancelled].
func Durable() Option {
	return Option{func(s *settings) error {
		if s.codec == nil {
			return errors.New("the Durable option describes the handler, so it is valid only in Define")
		}
		s.isDurable = true
		return nil
	}}
}

// Step calls a function and stores its result as JSON in the task's journal. If an earlier attempt has stored the
// step's outcome, Step returns it without calling the function. The ctx parameter must belong to a [Durable] function.
//
// Steps are matched by name. Calls with the same name are numbered, so put a loop's item in the name. A step runs
// again if the worker dies before the outcome is stored, so pass [Info].StepKey to the services that it calls.
//
// A failure is stored too, and returned as a [*StepError]. The step runs again in a later attempt only if no call has
// started after its failure, or if "mw resume --from" names it.
//
// Step returns the result as JSON restores it. The task fails if JSON rounds an integer, or drops an unexported field
// that has a value and lacks the tag json:"-". A struct of another module is exempt if it has exported fields.
//
// If the outcome cannot be stored, the attempt fails. Steps cannot be nested, and an [Array] element cannot have steps.
func Step[T any](ctx context.Context, name string, run func(context.Context) (T, error)) (T, error) {
	return library.Step(ctx, name, run)
}

// StepWithRetry is like [Step], but calls run up to times more times if it fails. The errors of
// [Permanent] and [RetryAfter] apply to these retries. A backoff of more than 5 seconds suspends the task.
func StepWithRetry[T any](ctx context.Context, name string, times int, b Backoff, run func(context.Context) (T, error)) (T, error) {
	policy := task.Spec{Retries: times, Backoff: task.Backoff{First: task.Duration(b.First), Most: task.Duration(b.Max)}}
	return library.StepWithRetry(ctx, name, policy, run)
}

// ContinueAsNew restarts a [Durable] function of this kind with new arguments and an empty journal. The task keeps its
// ID, its keys and its unread messages. The handler must return the error, which matches [ErrSuspended].
// A later step, wait, submit or send, such as a deferred cleanup, fails the task.
func (k *Kind[A, R]) ContinueAsNew(ctx context.Context, args A) error {
	return library.ContinueAsNew(ctx, k.name, k.codec, args)
}

// Sleep suspends a [Durable] function without occupying a slot or using up a retry. The first call stores the wake time.
// Sleep returns an error that matches [ErrSuspended] before that time, and nil afterwards.
func Sleep(ctx context.Context, name string, d time.Duration) error {
	_, err := library.Await[None](ctx, journal.Sleep, name, new(d.Seconds()))
	return err
}

// Receive consumes the oldest message on a topic, and stores it like the result of a [Step]. If there is no message, it
// suspends the task like [Sleep]. It returns [ErrNoMessage] unless a message was sent before the timeout ended. The
// timeout may be 0 or [Forever].
//
// The message is decoded from JSON. A string also accepts any other text, such as the argument of "mw send".
// A message that does not fit T fails like a step, with a [*StepError]. If the handler returns
// that error, the next attempt discards the message unless it fits by then.
func Receive[T any](ctx context.Context, topic string, timeout time.Duration) (T, error) {
	if timeout == Forever {
		return library.Await[T](ctx, journal.Receive, topic, nil)
	}
	return library.Await[T](ctx, journal.Receive, topic, new(timeout.Seconds()))
}

// Send stores a value as JSON for one [Receive] of a task, which need not have started. The ID has a form that
// [Kind.Task] accepts. The key is an optional idempotency key of the message, within the task and the topic. The error
// matches [ErrEnded] if the task has finished. A later attempt of a handler does not send the same message again.
func (c *Client) Send(ctx context.Context, id, topic string, value any, key string) error {
	to, err := library.ParseID(id)
	m := durable.Message{Topic: topic, Key: key}
	if err == nil {
		m.Value, err = json.Marshal(value)
	}
	if err == nil {
		err = c.conn.Send(ctx, to, m, reflect.TypeOf(value))
	}
	if err != nil {
		return fmt.Errorf("mw: send: %w", err)
	}
	return nil
}

// PublishState stores a value as JSON in the journal of a [Durable] function, where it replaces the previous state.
// [Task.PublishedState] reads it. A replay does not publish earlier states again.
//
// Call PublishState outside steps. A state of more than 64 KiB fails the task.
func PublishState(ctx context.Context, state any) error { return library.PublishState(ctx, state) }

// PublishedState decodes the latest value of [PublishState] into state, which must be a pointer. The task may be running,
// suspended or finished. The result is false if the task has published nothing.
//
// A [Durable] function must read another task's state inside a [Step].
func (t *Task[A, R]) PublishedState(ctx context.Context, state any) (found bool, _ error) {
	t, err := t.checked(ctx)
	if err != nil {
		return false, err
	}
	published, err := t.c.conn.QueueOf(ctx, t.ref).PublishedState(ctx, t.ref.ID)
	if err == nil && len(published.Value) > 0 {
		found, err = true, json.Unmarshal(published.Value, state)
	}
	if err != nil {
		return false, fmt.Errorf("mw: published state of %s %s: %w", t.kind.name, t.ID(), err)
	}
	return found, nil
}

// A Case is an event that [Select] can wait for.
type Case struct{ event library.Case }

// OnMessage is the arrival of a message. If it wins, [Select] consumes the message and decodes it like [Receive] into
// value, which may be nil.
func OnMessage[T any](topic string, value *T) Case {
	return Case{library.OnMessage(topic, value)}
}

// OnTimer is the end of a duration, which begins with the first call of [Select].
func OnTimer(d time.Duration) Case { return Case{library.OnTimer(d)} }

// OnEnd is the end of a [Task], an [Array] or a [WorkflowRun], in any state. Its Wait method then returns immediately.
func OnEnd(t interface{ ID() string }) Case {
	var c *library.Client
	if handle, isTask := t.(interface{ connection() *library.Client }); isTask {
		c = handle.connection()
	}
	return Case{library.OnEnd(c, task.ID(t.ID()))}
}

func (t *Task[A, R]) connection() *library.Client { return &t.c.conn }

// Select suspends a [Durable] function like [Sleep] until the first of several events. It returns the index of that
// case, and stores it in the journal. The earliest event wins, even if the task runs much later. The messages of the
// other cases stay queued, and their tasks keep running.
func Select(ctx context.Context, name string, cases ...Case) (int, error) {
	events := make([]library.Case, len(cases))
	for i, c := range cases {
		events[i] = c.event
	}
	return library.Select(ctx, name, events...)
}

// MatchByArguments returns a context with which a submit or a send of a [Durable] function is new unless the journal has
// its arguments. Use it for a call that a deployment has added before a similar call, and for calls whose order varies,
// as in a loop over a map. The arguments must be the same in every replay.
func MatchByArguments(ctx context.Context) context.Context {
	return library.WithMatch(ctx, journal.ByArguments)
}

// MatchByOrder returns a context with which a submit or a send of a [Durable] function gets the next entry of its
// handler or topic, even if its arguments have changed. The order of the calls must be the same in every replay.
func MatchByOrder(ctx context.Context) context.Context {
	return library.WithMatch(ctx, journal.ByOrder)
}

// A StepError is the recorded failure of a step in a [Durable] function. The first run and every replay get the same
// StepError, instead of the original error.
//
// [errors.Is] matches an error that had the same type and text as the original error or one of its causes.
// [errors.As] matches a concrete type if JSON can restore the value, so that its text stays the same.
type StepError struct {
	Step     string // the step's name
	Message  string // the text of the original error
	Attempts int    // how often the step has run

	recordedFailure
}

// recordedFailure is an alias, so that the embedded field is not exported.
type recordedFailure = library.Failure

func newStepError(e journal.Entry) error {
	return &StepError{Step: e.Name, Message: e.Error, Attempts: max(e.Attempts, 1), recordedFailure: library.FailureOf(e)}
}

func (e *StepError) Error() string { return e.Message }

// Timeout reports whether the original error was a timeout, like the method of [net.Error].
func (e *StepError) Timeout() bool { return e.recordedFailure.Timeout() }

// Is implements [errors.Is].
func (e *StepError) Is(target error) bool { return e.recordedFailure.Is(target) }

// As implements [errors.As].
func (e *StepError) As(target any) bool { return e.recordedFailure.As(target) }

// Unwrap returns a [Permanent] error if the original error was permanent.
func (e *StepError) Unwrap() error { return e.recordedFailure.Unwrap() }

// awaitResult returns the recorded outcome of a task, or suspends the function until the task has finished. It then
// calls read, whose error is part of the outcome only if it is a [*TaskError].
func awaitResult(ctx context.Context, f *library.Function, c *Client, ref ops.Ref, read func(context.Context, ops.Ref) ([]byte, error)) ([]byte, error) {
	e, err := f.AwaitResult(ctx, &c.conn, ref, func(ctx context.Context, ref ops.Ref) journal.Outcome {
		return outcomeOf(read(ctx, ref))
	})
	failure := new(TaskError)
	if e.Failed && json.Unmarshal([]byte(e.Detail), failure) == nil {
		return nil, failure
	}
	return e.Value, err
}

// maxStoredStack keeps a [TaskError] within [journal.MaxDetail], even if JSON must escape every byte.
const maxStoredStack = 2 << 10

// outcomeOf returns the stored form of a task's result or error.
func outcomeOf(value []byte, err error) journal.Outcome {
	failure, ok := errors.AsType[*TaskError](err)
	if !ok {
		return journal.Outcome{Value: value, Err: err}
	}
	failure.Stack = failure.Stack[:min(len(failure.Stack), maxStoredStack)]
	detail, _ := json.Marshal(failure)
	return journal.Outcome{Failure: journal.Failure{Failed: true, Error: failure.Error(), Detail: string(detail)}}
}

// A resultCapture is a [Codec] that keeps an encoded result instead of decoding it.
type resultCapture struct {
	Codec
	data []byte
}

func (c *resultCapture) Unmarshal(data []byte, _ any) error {
	c.data = data
	return nil
}

// capturing returns a copy of the kind that passes its results to a resultCapture.
func (k *Kind[A, R]) capturing() (*Kind[A, R], *resultCapture) {
	copied, capture := *k, &resultCapture{Codec: k.codec}
	copied.codec = capture
	return &copied, capture
}

// waitDurably implements [Task.Wait] in a [Durable] function.
func (t *Task[A, R]) waitDurably(ctx context.Context, f *library.Function) (result R, _ error) {
	value, err := awaitResult(ctx, f, t.c, t.ref, func(ctx context.Context, ref ops.Ref) ([]byte, error) {
		kind, capture := t.kind.capturing()
		_, err := (&Task[A, R]{kind: kind, c: t.c, ref: ref, fromID: t.fromID}).Wait(ctx)
		return capture.data, err
	})
	if err != nil {
		return result, err
	}
	if err := library.DecodeResult(t.kind.codec, task.Attempt{Result: value}, &result); err != nil {
		return result, fmt.Errorf("mw: %s %s: %w", t.kind.name, t.ID(), err)
	}
	return result, nil
}

// A storedElement is the outcome of an array's element.
type storedElement struct {
	Result  task.Tail  `json:"result,omitempty"`
	Failure *TaskError `json:"failure,omitempty"`
}

// readOutcomes returns the outcomes of all elements in the array's deciding run. If an element has not succeeded, the
// outcome is also a failure, so that a resume of the function resumes the array.
func (a *Array[A, R]) readOutcomes(ctx context.Context, run ops.Ref) (o journal.Outcome) {
	kind, capture := a.kind.capturing()
	source := &Array[A, R]{kind, a.c, a.ref}
	if run.ID != a.ref.ID {
		resumed, err := a.c.conn.QueueOf(ctx, run).Select(ctx, run.ID)
		if err != nil {
			return journal.Outcome{Err: err}
		}
		source.ref = &resumed
	}
	var all []storedElement
	for _, err := range source.Results(ctx) {
		failure, isOutcome := errors.AsType[*TaskError](err)
		if err != nil && !isOutcome {
			return journal.Outcome{Err: err}
		}
		if failure != nil && failure.Status != Done && !o.Failed {
			o = outcomeOf(nil, new(*failure))
		}
		all, capture.data = append(all, storedElement{capture.data, failure}), nil
	}
	o.Value, o.Err = json.Marshal(all)
	return o
}

// yieldDurably implements [Array.Results] in a [Durable] function. One entry holds the outcomes of all elements.
func (a *Array[A, R]) yieldDurably(ctx context.Context, f *library.Function, yield func(R, error) bool) error {
	e, err := f.AwaitResult(ctx, &a.c.conn, a.ref.Ref, a.readOutcomes)
	var all []storedElement
	if err == nil || e.Failed {
		err = json.Unmarshal(e.Value, &all)
	}
	for position, element := range all {
		var result R
		var failure error
		if element.Failure != nil {
			failure = element.Failure
		} else if err := library.DecodeResult(a.kind.codec, task.Attempt{Result: element.Result}, &result); err != nil {
			failure = &TaskError{Kind: a.kind.name, ID: a.elementID(position), Status: Done, Message: err.Error()}
		}
		if !yield(result, failure) {
			break
		}
	}
	return err
}
