package mw

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"

	"github.com/mwqueue/mw/internal/library"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/stream"
)

// Emit adds a value, as JSON, to the stream of the running task. The ctx parameter is the context of the handler or of
// a [Step]. [Task.Stream] reads the values. The replay of a [Durable] function does not repeat equal values.
//
// Emit never waits for the network. If a value cannot be encoded or exceeds 64 KiB, Emit adds a gap and returns an
// error. If ctx belongs to no task, Emit returns an error while the process runs a [Worker], and otherwise does nothing.
func Emit(ctx context.Context, value any) error { return library.Emit(ctx, value) }

// A StreamItem is a value of [Emit], or a gap.
type StreamItem struct {
	Cursor string          // pass it to [Task.Stream] to receive the later items
	Value  json.RawMessage // nil in a gap
	Gap    bool            // items may be missing at this position; only Cursor, Cause and Restart are set
	Cause  string          // "memory" in a gap whose items the servers' memory budget has refused or deleted early

	// Restart is set in a gap if the task has run again and emitted other items. Discard the earlier items outside steps.
	Restart bool

	// If a task or a step runs again, its new items have a higher Attempt or Try. They replace the earlier items.
	Attempt int
	Step    string // the name of the step, followed by "#2" for its second call; empty outside steps
	Try     int    // the number of the step's try in a [Durable] function, starting at 1

	Element int // the element's number, if the task is an [Array]
}

// Stream yields the task's items that follow the cursor, or all items if after is empty. It continues across a
// failover, and ends when the task has finished, in any state. An error ends the iteration.
//
// A [Durable] function must read a stream inside a [Step].
func (t *Task[A, R]) Stream(ctx context.Context, after string) iter.Seq2[StreamItem, error] {
	return func(yield func(StreamItem, error) bool) {
		if t, err := t.checked(ctx); err != nil {
			yield(StreamItem{}, err)
		} else {
			yieldStream(ctx, t.c, t.ref, after, yield)
		}
	}
}

// Stream is like [Task.Stream]. All elements share one stream.
func (a *Array[A, R]) Stream(ctx context.Context, after string) iter.Seq2[StreamItem, error] {
	return func(yield func(StreamItem, error) bool) { yieldStream(ctx, a.c, a.ref.Ref, after, yield) }
}

func yieldStream(ctx context.Context, c *Client, ref ops.Ref, after string, yield func(StreamItem, error) bool) {
	err := c.conn.QueueOf(ctx, ref).Stream(ctx, ref.ID, after, func(i stream.Item) error {
		item := StreamItem{Cursor: i.Cursor, Value: i.Value, Gap: i.Gap, Cause: i.Cause, Restart: i.Restart, Attempt: i.Attempt, Step: i.Step, Try: i.Try}
		if i.Element != nil {
			item.Element = *i.Element
		}
		if !yield(item, nil) {
			return errStopIteration
		}
		return nil
	})
	if err != nil && !errors.Is(err, errStopIteration) {
		yield(StreamItem{}, fmt.Errorf("mw: stream of %s: %w", ref.ID, err))
	}
}
