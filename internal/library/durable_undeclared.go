package library

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"

	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/task"
)

// This file serves the handlers that use a journal without the option mw.Durable.

func undeclaredStep[T any](ctx context.Context, name string, run func(context.Context) (T, error)) (zero T, _ error) {
	j, live, err := journalOf(ctx, journal.Key{Kind: journal.Step, Name: name})
	if err != nil {
		return zero, err
	}
	e, err := j.Begin(live, name)
	if err != nil || e.Done {
		return decodeEntry[T](e, err)
	}
	if e.Failed {
		return zero, replayedError{FailureOf(e)}
	}
	result, err := run(stepContext(live, e.Key))
	if err != nil {
		j.FailWith(e.Key, err.Error(), describeFailure(live, err).Detail)
		return zero, err
	}
	value, err := json.Marshal(result)
	if err != nil {
		return zero, journalError(j.Abort(e.Key, journal.Refusef("result: %v", err)))
	}
	findJSONLoss(result).warn(ctx, e.Key)
	return decodeEntry[T](j.Finish(live, e.Key, value))
}

func undeclaredWait(ctx context.Context, kind, name string, seconds *float64) (journal.Entry, error) {
	j, ctx, err := journalOf(ctx, journal.Key{Kind: kind, Name: name})
	if err != nil {
		return journal.Entry{}, err
	}
	e, err := j.Await(ctx, kind, name, seconds)
	if halt := j.Halt(); halt != nil && halt.Awaits != "" {
		warnIfEnqueued(ctx)
	}
	return e, err
}

// NoteEnqueue remembers an outbox enqueue that a handler has made outside its steps, without an idempotency key.
func NoteEnqueue(ctx context.Context, kind string) {
	if a, ok := ctx.Value(attemptKey{}).(*Attempt); ok && !isInStep(ctx) {
		a.enqueued.Store(&kind)
	}
}

// warnIfEnqueued warns about an enqueue that precedes a suspension. It is not an error, because the handler may skip
// the enqueue in a replay.
func warnIfEnqueued(ctx context.Context) {
	a := ctx.Value(attemptKey{}).(*Attempt)
	if kind := a.enqueued.Swap(nil); kind != nil {
		slog.WarnContext(ctx, "mw: a replay repeats an outbox enqueue outside a step; move the whole transaction into one mw.Step",
			"task", a.Info.ID, "enqueued", *kind)
		parent.WarnIn(ctx, warning.RepeatedEnqueue, "a replay repeats the outbox enqueue of "+*kind+"; move the whole transaction into one mw.Step")
	}
}

// journalOf returns the journal and the context for a call, or the reason why the call must not be made. A cancelled
// context does not hide a stored outcome.
func journalOf(ctx context.Context, call journal.Key) (*journal.Run, context.Context, error) {
	a, ok := ctx.Value(attemptKey{}).(*Attempt)
	switch {
	case !ok || a.running == nil:
		return nil, nil, fmt.Errorf("mw: %s needs the context of a handler; in a test, use package mwtest", call.Label())
	case isInStep(ctx):
		return nil, nil, journalError(a.running.Journal().Abort(call, journal.ErrNested))
	case ctx.Err() == nil:
		return a.running.Journal(), ctx, nil
	case a.live.Err() == nil && a.running.Journal().HasOutcome(a.live, call.Kind, call.Name):
		return a.running.Journal(), a.live, nil
	}
	return nil, nil, context.Cause(ctx)
}

// checkDeclaration fails the task if a submit or a send would repeat a call that a declared function has recorded.
func checkDeclaration(ctx context.Context, call journal.Key) error {
	a, ok := ctx.Value(attemptKey{}).(*Attempt)
	if !ok || a.running == nil || a.function != nil {
		return nil
	}
	if _, isWholeTask := task.ID(a.Info.ID).Seq(); !isWholeTask {
		return nil
	}
	progress, err := a.running.Journal().Progress(ctx)
	if err == nil && progress.NeedsDeclaration() {
		err = journalError(a.running.Journal().Abort(call, journal.ErrUndeclared))
	}
	return err
}

// A replayedError is the stored form of a step's error. The first run has seen the original error.
type replayedError struct{ recorded Failure }

func (e replayedError) Error() string { return e.recorded.message }

func (e replayedError) Timeout() bool { return e.recorded.Timeout() }

func (e replayedError) As(target any) bool { return e.recorded.As(target) }

// Is also reports whether the target's text is one of the parts that wrapping or joining has combined.
func (e replayedError) Is(target error) bool {
	parts := func(text string) string { return ": " + strings.ReplaceAll(text, "\n", ": ") + ": " }
	return e.recorded.Is(target) || strings.Contains(parts(e.Error()), parts(target.Error()))
}
