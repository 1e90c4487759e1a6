package mw

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/task"
)

var (
	// ErrSuspended matches the error with which a wait, such as [Sleep] or [Receive], ends an attempt. The handler must
	// return. It starts again from the top when the wait is over, whatever it has returned. The error also matches
	// [ErrSnoozed].
	ErrSuspended error = suspendedError{}

	// ErrNoMessage means that a [Receive] has timed out.
	ErrNoMessage = errors.New("mw: no message arrived before the timeout")
)

type suspendedError struct{}

func (suspendedError) Error() string { return "mw: the task is suspended" }

func (suspendedError) Unwrap() error { return ErrSnoozed }

// Forever is the timeout of a [Receive] that never times out.
const Forever time.Duration = math.MaxInt64

// Durable declares that a kind's handler is a durable function. It is an option of [Define], and takes effect in the
// worker.
//
// The task's journal records the outcome of every [Step], [Sleep], [Receive], [Select], submit, send and wait for
// another task. After a suspension, a crash or a retry, the handler starts again from the top, and these calls return
// their recorded outcomes. Only steps may run on other goroutines. Submits, sends and waits ignore the cancellation of a
// context that the handler has derived.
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
// step's outcome, Step returns it without calling the function. The ctx parameter must be a handler's context.
//
// Steps are matched by name. Calls with the same name are numbered, so put a loop's item in the name. A replay that
// matches such calls adds a warning to its attempt, unless their context is from [MatchByOrder]. A step runs
// again if the worker dies before the outcome is stored, so pass [Info].StepKey to the services that it calls.
//
// In a [Durable] function, a failure is stored too, and returned as a [*StepError]. The step runs again in a later
// attempt only if no call has started after its failure, or if "mw resume --from" names it. The reference page
// docs/reference/undeclared-functions.md has the rules for other handlers.
//
// Step returns the result as JSON restores it. The attempt gets a warning if JSON drops an unexported field or rounds an
// integer. In a Durable function, a rounded integer or a struct with only unexported fields fails the task.
//
// If the outcome cannot be stored, the attempt fails. Steps cannot be nested, and an [Array] element cannot have steps.
func Step[T any](ctx context.Context, name string, run func(context.Context) (T, error)) (T, error) {
	if f := functionOf(ctx); f != nil {
		return durableStep(ctx, f, name, task.Spec{}, run)
	}
	return undeclaredStep(ctx, name, run)
}

// StepWithRetry is like [Step] in a [Durable] function, but calls run up to times more times if it fails. The errors of
// [Permanent] and [RetryAfter] apply to these retries. A backoff of more than 5 seconds suspends the task.
func StepWithRetry[T any](ctx context.Context, name string, times int, b Backoff, run func(context.Context) (T, error)) (zero T, _ error) {
	call := journal.Key{Kind: journal.Step, Name: name}
	f, err := requireFunction(ctx, call)
	if err != nil {
		return zero, err
	}
	if times < 0 || b.First < 0 || b.Max < 0 || b.Max != 0 && b.Max < b.First {
		return zero, journalError(f.Refuse(call, "the retries and the backoff must not be negative, and First must not exceed Max"))
	}
	policy := task.Spec{Retries: times, Backoff: task.Backoff{First: task.Duration(b.First), Most: task.Duration(b.Max)}}
	return durableStep(ctx, f, name, policy, run)
}

// ContinueAsNew restarts a [Durable] function of this kind with new arguments and an empty journal. The task keeps its
// ID, its keys and its unread messages. The handler must return the error, which matches [ErrSuspended].
// A later step, wait, submit or send, such as a deferred cleanup, fails the task.
func (k *Kind[A, R]) ContinueAsNew(ctx context.Context, args A) error {
	f, err := requireFunction(ctx, journal.NextRun)
	if err != nil {
		return err
	}
	payload, err := encodeArgs(k.codec, args)
	if err == nil && k.name != f.attempt.info.Kind {
		err = fmt.Errorf("a task of the kind %s cannot continue as %s", f.attempt.info.Kind, k.name)
	}
	if err != nil {
		return journalError(f.Refuse(journal.NextRun, err.Error()))
	}
	return f.errorOf(journal.Entry{}, f.Continue(payload))
}

// Sleep suspends a task without occupying a slot or using up a retry. The first call stores the wake time. Sleep
// returns an error that matches [ErrSuspended] before that time, and nil afterwards.
func Sleep(ctx context.Context, name string, d time.Duration) error {
	_, err := await[None](ctx, journal.Sleep, name, new(d.Seconds()))
	return err
}

// Receive consumes the oldest message on a topic, and stores it like the result of a [Step]. If there is no message, it
// suspends the task like [Sleep]. It returns [ErrNoMessage] unless a message was sent before the timeout ended. The
// timeout may be 0 or [Forever].
//
// The message is decoded from JSON. A string also accepts any other text, such as the argument of "mw send".
// In a [Durable] function, a message that does not fit T fails like a step, with a [*StepError]. If the handler returns
// that error, the next attempt discards the message unless it fits by then.
func Receive[T any](ctx context.Context, topic string, timeout time.Duration) (T, error) {
	if timeout == Forever {
		return await[T](ctx, journal.Receive, topic, nil)
	}
	return await[T](ctx, journal.Receive, topic, new(timeout.Seconds()))
}

// Send stores a value as JSON for one [Receive] of a task, which need not have started. The key is an optional
// idempotency key within the task and the topic. The error matches [ErrEnded] if the task has finished.
// A later attempt of a handler does not send the same message again.
func (c *Client) Send(ctx context.Context, id, topic string, value any, key string) error {
	to, err := task.ParseID(id)
	m := durable.Message{Topic: topic, Key: key}
	if err == nil {
		m.Value, err = json.Marshal(value)
	}
	if err == nil {
		err = c.send(ctx, to, m)
	}
	if err != nil {
		return fmt.Errorf("mw: send: %w", err)
	}
	return nil
}

func (c *Client) send(ctx context.Context, to task.ID, m durable.Message) error {
	f := recorderOf(ctx)
	if f == nil {
		if err := checkDeclaration(ctx, journal.Key{Kind: journal.Send, Name: m.Topic}); err != nil {
			return err
		}
		sender, _ := c.submitter(ctx)
		if a, ok := ctx.Value(attemptKey{}).(*attempt); ok && a.running != nil && !isInStep(ctx) {
			sender.Journal = a.running.Journal()
		}
		return sender.Send(ctx, c.lookups(ctx), to, m)
	}
	_, err := f.record(ctx, sendCall(to, m.Topic, m.Key, m.Value), func(ctx context.Context, key string) ([]byte, error) {
		m.Key = cmp.Or(m.Key, key)
		return nil, c.lookups(ctx).Send(ctx, to, m)
	})
	return err
}

func await[T any](ctx context.Context, kind, name string, seconds *float64) (zero T, _ error) {
	f := functionOf(ctx)
	if f == nil {
		return decodeEntry[T](undeclaredWait(ctx, kind, name, seconds))
	}
	for {
		e, err := f.wait(kind, name, seconds, nil)
		if err != nil || len(e.Value) == 0 {
			return decodeEntry[T](e, err)
		}
		var value T
		isDiscarded, err := f.accept(e.Key, func() (err error) {
			value, err = decodeEntry[T](e, nil)
			return err
		})
		if err != nil {
			return zero, err
		}
		if !isDiscarded {
			return value, nil
		}
	}
}

func decodeEntry[T any](e journal.Entry, err error) (value T, _ error) {
	switch {
	case err != nil:
		return value, journalError(err)
	case e.TimedOut:
		return value, ErrNoMessage
	case len(e.Value) == 0:
		return value, nil
	}
	err = json.Unmarshal(e.Value, &value)
	if err != nil && e.Kind != journal.Step {
		switch target := any(&value).(type) {
		case *string:
			*target, err = string(e.Value), nil
		case *any:
			*target, err = string(e.Value), nil
		}
	}
	if err != nil {
		return value, fmt.Errorf("mw: %s: the stored value does not fit the type %T: %w", e.Label(), value, err)
	}
	return value, nil
}

// journalError converts a [*journal.Halt], and returns any other error unchanged.
func journalError(err error) error {
	h, ok := err.(*journal.Halt)
	switch {
	case !ok:
		return err
	case h.Awaits != "":
		return fmt.Errorf("%w: %s", ErrSuspended, h.Reason)
	}
	return fmt.Errorf("mw: %w", err)
}
