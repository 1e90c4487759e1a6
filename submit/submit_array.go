package submit

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Elements holds the per-element data of an array, which is stored separately from the spec.
type Elements struct {
	// Values holds the encoded blocks of element values, one per znode. [task.Array].Values gives
	// the first position of each block. If Values is empty, elements have only their numbers.
	Values [][]byte

	// Chosen lists the elements to run, in ascending order. If it is empty, all elements run.
	Chosen []array.Range
}

// SubmitArray is like [Client.Submit] for a spec with an Array. It returns once all element data is
// stored, and no element runs before then. If ctx is done when only part of the data is stored,
// SubmitArray returns both the array and an error. The caller should cancel that array; otherwise
// it fails after 10 minutes. If the server does not respond, the call can outlast ctx by 5 seconds.
//
// Two arrays with the same Key are duplicates only if their values and chosen elements are equal
// too.
func (c *Client) SubmitArray(ctx context.Context, spec task.Spec, e Elements) (*Array, error) {
	if err := checkSizes(&spec); err != nil {
		return nil, err
	}
	return c.submitArrayWith(ctx, spec, e, submitOptions{})
}

// submitArrayWith is like [Client.SubmitArray], with options.
func (c *Client) submitArrayWith(ctx context.Context, spec task.Spec, e Elements, o submitOptions) (*Array, error) {
	if spec.Array == nil {
		return nil, ErrNoArray
	}
	shape := *spec.Array
	shape.Chosen = len(e.Chosen) > 0
	if len(e.Values) != len(shape.Values) {
		return nil, fmt.Errorf("submit: Elements.Values and Spec.Array.Values must have the same length, but have %d and %d entries", len(e.Values), len(shape.Values))
	}
	if spec.Key != "" {
		var err error
		if shape.Digest, err = digestElements(e); err != nil {
			return nil, fmt.Errorf("submit: %w", err)
		}
	}
	spec.Array = &shape
	if err := spec.Validate(); err != nil { // validate first, because the array's Count is used below
		return nil, fmt.Errorf("submit: %w", err)
	}
	o.values = e.Values
	specs := []task.Spec{spec}
	handles, err := c.submit(ctx, specs, o)
	if len(handles) == 0 {
		return nil, err
	}
	h, err := resolveUnknown(ctx, handles[0], err)
	if err != nil {
		return nil, err
	}
	a := &Array{Handle: h, Spec: specs[0]}
	a.Spec.Key = spec.Key // as the caller wrote it
	err = a.storeElements(ctx, e)
	if mayStartOver(spec, err) {
		var isFreed bool
		if isFreed, err = c.discardHolder(ctx, &o, h.id, err); isFreed {
			return c.submitArrayWith(ctx, spec, e, o)
		}
	}
	return a, err
}

// storeElements creates the znodes without which the array does not start.
func (a *Array) storeElements(ctx context.Context, e Elements) error {
	writes := slices.Collect(splitTransactions(e.createOps(a.id, a.Spec.Array.Count)))
	for i, ops := range writes {
		if i == len(writes)-1 {
			ops = lastWrite(a.id, a.Spec, ops...)
		}
		if err := a.createChildrenWithGrace(ctx, ops); err != nil {
			return fmt.Errorf("submit: store the elements of %s: %w", a.id, err)
		}
	}
	return nil
}

// createOps returns the operations that create the value and progress znodes of an array.
func (e Elements) createOps(id task.ID, count int) (ops []coordinator.Op) {
	for _, z := range workflow.ElementZnodes(id, count, e.Values, e.Chosen) {
		ops = append(ops, coordinator.CreateOp(z.Path, z.Data, coordinator.Persistent))
	}
	return ops
}

const (
	transactionBytes = 512 << 10
	transactionOps   = 500
)

// splitTransactions splits ops into as few transactions as the size limits allow.
func splitTransactions(ops []coordinator.Op) func(yield func([]coordinator.Op) bool) {
	return func(yield func([]coordinator.Op) bool) {
		from, size := 0, 0
		for i, op := range ops {
			if size += op.Size(); i > from && (size > transactionBytes || i-from == transactionOps) {
				if !yield(ops[from:i]) {
					return
				}
				from, size = i, op.Size()
			}
		}
		if from < len(ops) {
			yield(ops[from:])
		}
	}
}

// createChildren creates child znodes of the task. It tolerates znodes that already exist: the
// reply to an earlier request may have been lost, or another submit with the same idempotency key
// may have created them first.
func (h *Handle) createChildren(ctx context.Context, ops []coordinator.Op) error {
	loop := zkretry.Loop{WithSession: h.withSession, RetryOn: []error{coordinator.ErrNodeExists}, Persistent: true}
	isFirstTry := true
	return loop.Do(ctx, func(s *coordinator.Session) (err error) {
		if !isFirstTry {
			if ops, err = h.missing(ctx, s, ops); err != nil || len(ops) == 0 {
				return err
			}
		}
		isFirstTry = false
		switch _, err = s.Multi(ctx, ops...); {
		case !errors.Is(err, coordinator.ErrNoNode):
			return err
		case h.joined: // The idempotency key matched an existing task, which has since moved to the history.
			return nil
		}
		return errForgotten
	})
}

// missing returns the create operations whose znodes do not exist yet. After an error, it returns all operations.
func (h *Handle) missing(ctx context.Context, s *coordinator.Session, ops []coordinator.Op) ([]coordinator.Op, error) {
	t, err := taskstore.Load(ctx, s, h.id, withVerdict)
	switch {
	case err != nil && !errors.Is(err, ErrNoTask):
		return ops, err
	case isAbandoned(t) && isPartlySubmitted(t):
		return ops, errAbandoned
	}
	return slices.DeleteFunc(slices.Clone(ops), func(op coordinator.Op) bool {
		return slices.Contains(t.Names, path.Base(op.Path()))
	}), nil
}

// digestElements returns a hash of the elements. It does not depend on how the values are split into
// blocks.
func digestElements(e Elements) (string, error) {
	if len(e.Values)+len(e.Chosen) == 0 {
		return "", nil
	}
	sum := sha256.New()
	for _, block := range e.Values {
		values, err := array.ParseValues(block)
		if err != nil {
			return "", err
		}
		for _, value := range values {
			sum.Write(append(value, '\n'))
		}
	}
	fmt.Fprintln(sum, e.Chosen)
	return hex.EncodeToString(sum.Sum(nil)[:16]), nil
}
