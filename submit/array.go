package submit

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// An Array is a job array: a task that runs once per element. Its methods identify elements by
// zero-based position. Spec.Array converts between positions and the element numbers that users
// see. Besides the methods of its [Handle], it has:
//
//	to watch it run        Counts, Progress, Running, RunningElements, Follow, LiveOutput
//	to read its elements   Value, Rows, Records, Outputs, ElementFiles, Failures, FailedAttempts
//	to change it           CancelElements, CancelRanges, Again
type Array struct {
	*Handle
	Spec task.Spec

	values      valueCache
	unreachable sync.Map // when each worker instance last failed to respond
}

// Array returns the array with the given ID. The error wraps [ErrNoArray] if the task is not an
// array, and [ErrNoTask] if the task does not exist.
func (c *Client) Array(ctx context.Context, id task.ID) (*Array, error) {
	a := &Array{Handle: c.Handle(id)}
	return fetchWith(ctx, a.withSession, string(id), func(s *coordinator.Session) (*Array, error) {
		got := taskstore.Specs(ctx, s, id)[0]
		spec, invalid := task.ParseSpec(got.Bytes)
		switch {
		case errors.Is(got.Err, coordinator.ErrNoNode):
			t, err := taskstore.LoadArchivedArray(ctx, s, id, nil)
			if err != nil {
				return nil, err
			}
			spec = t.Spec
		case got.Err != nil:
			return nil, got.Err
		case invalid != nil || spec.Array == nil:
			return nil, ErrNoArray
		}
		a.Spec = spec
		return a, spec.Validate()
	})
}

// CancelElements asks the master to cancel a range of elements, and returns once no element in the
// range is waiting or running. Finished elements keep their status. The error wraps [ErrFinal] if
// all elements had already finished. As with [Handle.Cancel], the request remains queued if ctx is
// done first.
func (a *Array) CancelElements(ctx context.Context, r array.Range) error {
	return a.CancelRanges(ctx, []array.Range{r}, 0, func(_ array.Range, err error) error { return err })
}

// CancelRanges is like [Array.CancelElements] for several ranges. It stores all requests before it waits for any,
// and then waits at most the given time, or without a limit if that is 0. It calls the "answered" callback for each
// range in order, and stops at the callback's first error. A range that is not cancelled in time has [ErrUnconfirmed].
func (a *Array) CancelRanges(ctx context.Context, ranges []array.Range, within time.Duration, answered func(array.Range, error) error) error {
	requests, failed := a.requestCancels(ctx, ranges)
	limit := confirmation{within: within}
	for _, r := range ranges {
		err := cmp.Or(failed, ErrFinal)
		if request := requests[r]; request != nil {
			err = a.awaitCancel(ctx, r, request, &limit)
		}
		if err != nil {
			err = fmt.Errorf("submit: cancel %s: %w", placement.DisplayID(a.unitName(r), a.Spec.Array), err)
		}
		if err := answered(r, err); err != nil {
			return err
		}
	}
	return nil
}

// unitName returns the name of a range in znodes, which has positions.
func (a *Array) unitName(r array.Range) task.ID {
	n, _ := a.id.Seq()
	return task.ID(array.Unit{Task: n, Range: r}.Name())
}

// requestCancels stores a request for each range that has unfinished elements.
func (a *Array) requestCancels(ctx context.Context, ranges []array.Range) (map[array.Range]*Handle, error) {
	if _, ok := a.id.Seq(); !ok {
		return nil, ErrNoTask
	}
	progress, err := a.Progress(ctx)
	if errors.Is(err, ErrNoTask) {
		if _, err := a.Result(ctx); err == nil { // the array is in the history
			return nil, nil
		}
	}
	if err != nil {
		return nil, err
	}
	ranges = slices.DeleteFunc(slices.Clone(ranges), func(r array.Range) bool { return !hasUnfinished(progress, r) })
	if len(ranges) == 0 {
		return nil, nil
	}
	specs := make([]task.Spec, len(ranges))
	for i, r := range ranges {
		specs[i] = task.Spec{Control: task.ControlCancel, Task: a.unitName(r)}
	}
	handles, err := a.c.submit(ctx, specs, submitOptions{generation: a.gen.Load()})
	requests := make(map[array.Range]*Handle)
	for i, h := range handles {
		requests[ranges[i]] = h
	}
	return requests, err
}

// awaitCancel waits until a master has executed the request for a range.
func (a *Array) awaitCancel(ctx context.Context, r array.Range, request *Handle, limit *confirmation) error {
	answer, err := limit.wait(ctx, request)
	if err != nil || answer.Status == task.StatusDone {
		return err
	}
	if progress, err := a.Progress(ctx); err == nil && !hasUnfinished(progress, r) {
		return ErrFinal
	}
	if _, err := a.Result(ctx); err == nil { // the array has ended without starting, as a skipped array does
		return ErrFinal
	}
	return fmt.Errorf("the master returned status %q for the request %s", answer.Status, request.id)
}

// hasUnfinished reports whether any element in the range is still waiting or running.
func hasUnfinished(p *array.Progress, r array.Range) bool {
	for l := range p.Letters(r).All() {
		if !l.Ended() {
			return true
		}
	}
	return false
}

// Again returns the arguments that [Client.SubmitArray] needs to resubmit the given ranges of
// elements with their original numbers and values. The ranges must be sorted and must not overlap.
func (a *Array) Again(ctx context.Context, some []array.Range) (task.Array, Elements, error) {
	shape := *a.Spec.Array
	if err := a.checkSelectionStored(ctx); err != nil {
		return shape, Elements{}, err
	}
	if shape.Digest = ""; a.Spec.Seal != "" { // the seal covers the stored blocks
		blocks, err := storedValues(ctx, a)
		return shape, Elements{Values: blocks, Chosen: some}, err
	}
	var packed array.Values
	position, next := 0, 0 // position of the current value, and index of the next range to check
	for k := range a.Spec.Array.Values {
		values, err := a.readValues(ctx, k)
		if err != nil {
			return shape, Elements{}, err
		}
		for _, value := range values {
			for next < len(some) && some[next].Last < position {
				next++
			}
			if next == len(some) || position < some[next].First {
				value = json.RawMessage("null")
			}
			if err := packed.Add(value); err != nil {
				return shape, Elements{}, fmt.Errorf("submit: %s: %w", a.id, err)
			}
			position++
		}
	}
	e := Elements{Chosen: some}
	e.Values, shape.Values = packed.Blocks()
	return shape, e, nil
}

// checkSelectionStored returns [ErrNotAgain] if the array's submit ended before it stored which elements to run.
// All elements would then appear to be chosen.
func (a *Array) checkSelectionStored(ctx context.Context) error {
	if !a.Spec.Array.Chosen {
		return nil
	}
	_, err := fetchWith(ctx, a.withSession, "progress of "+string(a.id), func(s *coordinator.Session) ([]byte, error) {
		return taskstore.States.Read(ctx, s, a.id, array.Blocks(a.Spec.Array.Count)-1) // A submit writes this block last.
	})
	if errors.Is(err, coordinator.ErrNoNode) {
		return fmt.Errorf("%s %w, because it was only partly submitted; repeat the command that created it", a.id, ErrNotAgain)
	}
	return err
}

// readValues reads block k of the array's values.
func (a *Array) readValues(ctx context.Context, k int) (values []json.RawMessage, err error) {
	return fetchWith(ctx, a.withSession, "values of "+string(a.id), func(s *coordinator.Session) ([]json.RawMessage, error) {
		data, err := taskstore.Values.Read(ctx, s, a.id, k)
		if err != nil {
			return nil, err
		}
		return array.ParseValues(data)
	})
}

// cachedValueBlocks is the number of value blocks that an Array caches.
const cachedValueBlocks = 4

// A valueCache holds recently read blocks of element values, oldest first.
type valueCache struct {
	mu     sync.Mutex // protects blocks
	blocks []valueBlock
}

type valueBlock struct {
	k      int
	values []json.RawMessage
}

// Value returns an element's value, or nil if the element has only a number. Values are cached in
// blocks, so reading neighboring elements is fast.
func (a *Array) Value(ctx context.Context, position int) (json.RawMessage, error) {
	k, line, ok := array.ValuesOf(*a.Spec.Array, position)
	if !ok {
		return nil, nil
	}
	a.values.mu.Lock()
	defer a.values.mu.Unlock()
	i := slices.IndexFunc(a.values.blocks, func(b valueBlock) bool { return b.k == k })
	if i < 0 {
		values, err := a.readValues(ctx, k)
		if err != nil {
			return nil, err
		}
		if len(a.values.blocks) == cachedValueBlocks {
			a.values.blocks = a.values.blocks[1:]
		}
		i = len(a.values.blocks)
		a.values.blocks = append(a.values.blocks, valueBlock{k, values})
	}
	if values := a.values.blocks[i].values; line < len(values) {
		return values[line], nil
	}
	return nil, nil
}

// storedValues returns all blocks of the array's values, without decoding them.
func storedValues(ctx context.Context, a *Array) ([][]byte, error) {
	blocks := make([][]byte, len(a.Spec.Array.Values))
	return fetchWith(ctx, a.withSession, "values of "+string(a.id), func(s *coordinator.Session) (_ [][]byte, err error) {
		for k := 0; k < len(blocks) && err == nil; k++ {
			blocks[k], err = taskstore.Values.Read(ctx, s, a.id, k)
		}
		return blocks, err
	})
}
