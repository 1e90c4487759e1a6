package library

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

// The exported names in this file implement the names of package mw that document them.

// These errors end a wait.
var (
	ErrSuspended error = suspendedError{}
	ErrNoMessage       = errors.New("mw: no message arrived before the timeout")
)

type suspendedError struct{}

func (suspendedError) Error() string { return "mw: the task is suspended" }

func (suspendedError) Unwrap() error { return worker.ErrSnoozed }

// Step runs a step, or returns its stored outcome.
func Step[T any](ctx context.Context, name string, run func(context.Context) (T, error)) (T, error) {
	return StepWithRetry(ctx, name, task.Spec{}, run)
}

// StepWithRetry is like [Step], with the retries and the backoff of the policy.
func StepWithRetry[T any](ctx context.Context, name string, policy task.Spec, run func(context.Context) (T, error)) (zero T, _ error) {
	call := journal.Key{Kind: journal.Step, Name: name}
	f, err := requireFunction(ctx, call)
	if err != nil {
		return zero, err
	}
	b := policy.Backoff
	if policy.Retries < 0 || b.First < 0 || b.Most < 0 || b.Most != 0 && b.Most < b.First {
		return zero, journalError(f.Refuse(call, "the retries and the backoff must not be negative, and First must not exceed Max"))
	}
	return durableStep(ctx, f, name, policy, run)
}

// ContinueAsNew restarts the calling function, which must be of the given kind.
func ContinueAsNew(ctx context.Context, kind string, codec Codec, args any) error {
	f, err := requireFunction(ctx, journal.NextRun)
	if err != nil {
		return err
	}
	payload, err := EncodeArgs(codec, args)
	if err == nil && kind != f.attempt.Info.Kind {
		err = fmt.Errorf("a task of the kind %s cannot continue as %s", f.attempt.Info.Kind, kind)
	}
	if err != nil {
		return journalError(f.Refuse(journal.NextRun, err.Error()))
	}
	return f.errorOf(journal.Entry{}, f.Continue(payload))
}

// PublishState stores the state of the calling function.
func PublishState(ctx context.Context, state any) error {
	f, err := requireFunction(ctx, journal.StateKey)
	if err != nil {
		return err
	}
	value, err := json.Marshal(state)
	if err != nil {
		return journalError(f.Refuse(journal.StateKey, err.Error()))
	}
	return f.errorOf(journal.Entry{}, f.Publish(value))
}

// Await performs a sleep or a receive. It never times out if seconds is nil.
func Await[T any](ctx context.Context, kind, name string, seconds *float64) (zero T, _ error) {
	f, err := requireFunction(ctx, journal.Key{Kind: kind, Name: name})
	if err != nil {
		return zero, err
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

// A Case is an event that [Select] can wait for.
type Case struct {
	event  journal.Case
	decode func(journal.Entry) error // nil if the event has no value
	client *Client                   // looks up the key of the event's task; may be nil
}

// OnMessage is the arrival of a message, which is decoded into value unless that is nil.
func OnMessage[T any](topic string, value *T) Case {
	c := Case{event: journal.Case{Topic: topic}}
	if value != nil {
		c.decode = func(e journal.Entry) (err error) {
			*value, err = decodeEntry[T](e, nil)
			return err
		}
	}
	return c
}

// OnTimer is the end of a duration.
func OnTimer(d time.Duration) Case { return Case{event: journal.Case{Seconds: new(d.Seconds())}} }

// OnEnd is the end of a task. With a client, the ID can have the form key=K.
func OnEnd(c *Client, id task.ID) Case { return Case{event: journal.Case{Task: id}, client: c} }

// Select waits for the first of several events, and returns its index.
func Select(ctx context.Context, name string, cases ...Case) (int, error) {
	f, err := requireFunction(ctx, journal.Key{Kind: journal.Select, Name: name})
	if err != nil {
		return -1, err
	}
	events := make([]journal.Case, len(cases))
	for i, c := range cases {
		events[i] = c.event
		if c.client != nil {
			if events[i].Task, err = c.client.Resolve(ctx, string(c.event.Task)); err != nil {
				return -1, err
			}
		}
	}
	e, err := f.wait(journal.Select, name, nil, events)
	if err != nil {
		return -1, err
	}
	winner, won := *e.Winner, e.Cases[*e.Winner]
	isSame := func(c journal.Case) bool { return c.Topic == won.Topic && c.Task == won.Task }
	if winner >= len(events) || !isSame(events[winner]) { // The code has changed since the select began.
		winner = slices.IndexFunc(events, isSame)
	}
	switch {
	case winner < 0:
		reason := fmt.Sprintf("%s has ended it, but the code lacks that case: restore the case, or rename the select", won.Label())
		return -1, journalError(f.Refuse(e.Key, reason))
	case cases[winner].decode != nil:
		isDiscarded, err := f.accept(e.Key, func() error { return cases[winner].decode(e) })
		if isDiscarded {
			return Select(ctx, name, cases...)
		}
		return winner, err
	}
	return winner, nil
}

// RefuseEnqueue fails the task if a durable function enqueues a task of the kind in an outbox, outside its steps.
func RefuseEnqueue(ctx context.Context, kind string) error {
	f := FunctionOf(ctx)
	if f == nil {
		return nil
	}
	return journalError(f.Refuse(journal.Key{Kind: journal.Child, Name: kind}, "every replay would repeat an outbox enqueue "+
		"outside a step: move the whole transaction into one mw.Step, or use Submit"))
}
