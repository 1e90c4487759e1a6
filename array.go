package mw

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"

	"github.com/mwqueue/mw/internal/library"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// An Array is a submitted job array: one task with many elements, which run independently. A
// million elements cost the server little more than one task.
type Array[A, R any] struct {
	kind *Kind[A, R]
	c    *Client
	ref  *ops.Selection // a pointer keeps Array comparable
}

// SubmitArray submits a job array that runs the handler once for each element of args, up to ten
// million. Options such as [Timeout] and [Retry] apply to each element. An element's encoded result
// is limited in size; see [MaxResult].
//
// SubmitArray returns when the whole array is stored durably. No element starts earlier.
func (k *Kind[A, R]) SubmitArray(ctx context.Context, c *Client, args []A, options ...Option) (*Array[A, R], error) {
	var joins bool
	var name string
	spec, blocks, err := k.arraySpec(args, options, settings{joins: &joins, callName: &name})
	if err != nil {
		return nil, err
	}
	ctx = library.WithCallName(ctx, name)
	e := submit.Elements{Values: blocks}
	var submitted ops.Selection
	ref, err := c.conn.SubmitOne(ctx, spec, e, k.types, func(ctx context.Context, via ops.Queue, s task.Spec) (_ ops.Ref, err error) {
		submitted, err = via.SubmitArray(ops.JoiningIf(ctx, joins), s, e)
		return submitted.Ref, err
	})
	if err != nil {
		return nil, fmt.Errorf("mw: submit %s: %w", k.name, err)
	}
	if library.IsRecorded(ctx) {
		submitted = ops.Selection{Ref: ref, Shape: *spec.Array}
	}
	return &Array[A, R]{k, c, &submitted}, nil
}

// arraySpec returns the spec of an array, and the data of its values znodes.
func (k *Kind[A, R]) arraySpec(args []A, options []Option, base settings) (spec task.Spec, blocks [][]byte, err error) {
	var values array.Values
	for i := 0; i < len(args) && err == nil; i++ {
		var value []byte
		if value, err = library.EncodeArgs(k.codec, args[i]); err == nil {
			err = values.Add(value)
		}
	}
	if err != nil {
		return spec, nil, fmt.Errorf("mw: submit %s: %w", k.name, err)
	}
	blocks, firsts := values.Blocks()
	base.spec.Array = &task.Array{Count: len(args), Values: firsts}
	spec, err = k.buildSpec(base, options)
	return spec, blocks, err
}

// Array looks up a previously submitted array by its ID, or by "key=K".
func (k *Kind[A, R]) Array(ctx context.Context, c *Client, id string) (*Array[A, R], error) {
	parsed, err := c.conn.Resolve(ctx, id)
	if err != nil {
		return nil, fmt.Errorf("mw: %w", err)
	}
	found, err := c.conn.Lookups(ctx).Select(ctx, parsed)
	if err != nil {
		return nil, fmt.Errorf("mw: %w", err)
	}
	// The selection itself would keep the current states of the elements.
	return &Array[A, R]{k, c, &ops.Selection{Ref: c.conn.RefOf(parsed), Shape: found.Shape}}, nil
}

// ID returns the array's task ID, such as "task-0000000042". [Kind.Array] and the mw command accept
// it.
func (a *Array[A, R]) ID() string { return string(a.ref.ID) }

// Progress returns the number of finished elements and the total number of elements. It returns
// an error if the array has been removed, or is in the history without its elements.
func (a *Array[A, R]) Progress(ctx context.Context) (ended, all int, err error) {
	if a, err = a.withShape(ctx); errors.Is(err, submit.ErrNoArray) {
		return 0, 0, nil
	} else if err != nil {
		return 0, 0, fmt.Errorf("mw: %w", err)
	}
	all = a.ref.Shape.Count
	counts, err := a.c.conn.QueueOf(ctx, a.ref.Ref).ElementCounts(ctx, *a.ref)
	if err != nil {
		return 0, all, fmt.Errorf("mw: %w", err)
	}
	return all - counts.Left, all, nil
}

// withShape returns a handle that has the array's shape, which the handle of a retry lacks. The error wraps
// [submit.ErrNoArray] if the retry is a fan-out without items.
func (a *Array[A, R]) withShape(ctx context.Context) (*Array[A, R], error) {
	if a.ref.Shape.Count > 0 {
		return a, nil
	}
	found, err := a.c.conn.QueueOf(ctx, a.ref.Ref).Select(ctx, a.ref.ID)
	return &Array[A, R]{a.kind, a.c, &ops.Selection{Ref: a.ref.Ref, Shape: found.Shape}}, err
}

// Cancel cancels all unfinished elements and waits until the cancellation is recorded. The error
// wraps [ErrEnded] if all elements had already finished.
func (a *Array[A, R]) Cancel(ctx context.Context) error {
	if err := ops.CancelOne(ctx, a.c.conn.QueueOf(ctx, a.ref.Ref), a.ref.Ref); err != nil {
		return fmt.Errorf("mw: %w", err)
	}
	return nil
}

// CancelUnlessRunning is like [Array.Cancel], but changes nothing while a worker has one of the elements. The error then
// wraps [ErrRunning].
func (a *Array[A, R]) CancelUnlessRunning(ctx context.Context) error {
	if err := ops.CancelUnlessRunning(ctx, a.c.conn.QueueOf(ctx, a.ref.Ref), a.ref.Ref); err != nil {
		return fmt.Errorf("mw: %w", err)
	}
	return nil
}

// CancelTree cancels the array and the descendants of its elements; see [Task.CancelTree].
func (a *Array[A, R]) CancelTree(ctx context.Context) error { return a.c.cancelTree(ctx, a.ref.Ref) }

// Results waits until all elements have finished, and then yields their results in order. An
// element that did not succeed yields a [*TaskError], and the iteration continues. Any other error
// ends the iteration. A resumed array includes the elements that succeeded in earlier runs.
func (a *Array[A, R]) Results(ctx context.Context) iter.Seq2[R, error] {
	return func(yield func(R, error) bool) {
		var none R
		fail := func(err error) { yield(none, fmt.Errorf("mw: results of %s %s: %w", a.kind.name, a.ID(), err)) }
		if f := library.FunctionOf(ctx); f != nil {
			if err := a.yieldDurably(ctx, f, yield); err != nil {
				fail(err)
			}
			return
		}
		via := a.c.conn.QueueOf(ctx, a.ref.Ref)
		outcome, err := via.Wait(ctx, a.ref.Ref)
		if err != nil {
			fail(err)
			return
		}
		a, err := a.withShape(ctx)
		if errors.Is(err, submit.ErrNoArray) {
			if outcome.Status != task.StatusDone {
				yield(none, &TaskError{Kind: a.kind.name, ID: a.ID(), Status: State(outcome.Status), Message: outcome.Last.Error})
			}
			return
		}
		if err != nil {
			fail(err)
			return
		}
		err = library.ReadRows(ctx, via, *a.ref, func(r submit.Row) error {
			if !yield(a.result(r)) {
				return errStopIteration
			}
			return nil
		})
		// ErrNoRecords means that some workers are gone, and with them the elements' error
		// messages. It is ignored, because the elements' states and stored results have been
		// yielded anyway.
		if err != nil && !errors.Is(err, errStopIteration) && !errors.Is(err, submit.ErrNoRecords) {
			fail(err)
		}
	}
}

// errStopIteration stops reading rows when the caller breaks out of the loop over results.
var errStopIteration = errors.New("mw: iteration stopped")

// result returns an element's decoded result, or a [*TaskError].
func (a *Array[A, R]) result(r submit.Row) (result R, err error) {
	last := task.Attempt{Result: r.Result}
	if r.Record != nil {
		last = *r.Record
		last.Result, last.ResultBytes = r.Result, 0
	}
	id := a.elementID(r.Position)
	if r.Status != task.StatusDone {
		return result, &TaskError{
			Kind: a.kind.name, ID: id, Status: State(r.Status), Attempts: max(last.Charged, 1), Message: last.Error, Stack: string(last.Stderr),
		}
	}
	if r.Record == nil && len(last.Result) == 0 { // the handler may also have returned its value on stdout
		err = errors.New("the result was lost with its worker: the server stores only 1 KiB per element and 16 MiB per array")
	}
	if err = cmp.Or(err, library.DecodeResult(a.kind.codec, last, &result)); err != nil {
		return result, &TaskError{Kind: a.kind.name, ID: id, Status: Done, Message: err.Error()}
	}
	return result, nil
}

func (a *Array[A, R]) elementID(position int) string {
	return a.ID() + "." + strconv.Itoa(a.ref.Shape.Number(position))
}
