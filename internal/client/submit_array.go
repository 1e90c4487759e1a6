package client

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

// SubmitArray is like [Client.Submit] for a spec with an Array.
func (c *Client) SubmitArray(ctx context.Context, spec task.Spec, e Elements) (*Array, error) {
	return c.SubmitArrayWith(ctx, spec, e, Options{})
}

// SubmitArrayWith is like [Client.SubmitArray], with options.
func (c *Client) SubmitArrayWith(ctx context.Context, spec task.Spec, e Elements, o Options) (*Array, error) {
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
		if shape.Digest, err = DigestElements(e); err != nil {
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
	for some := range splitTransactions(e.createOps(h.id, shape.Count)) {
		if err := h.createChildrenWithGrace(ctx, some); err != nil {
			return a, fmt.Errorf("submit: store the elements of %s: %w", h.id, err)
		}
	}
	return a, nil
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
	for pause := newBackoff(); len(ops) > 0; {
		err := h.withSession(ctx, func(s *coordinator.Session) error {
			_, err := s.Multi(ctx, ops...)
			return err
		})
		switch {
		case errors.Is(err, coordinator.ErrNodeExists):
			if ops, err = h.missing(ctx, ops); err == nil {
				err = pause.Wait(ctx)
			}
			if err != nil {
				return err
			}
		// The idempotency key matched an existing task, which has since moved to the history.
		case errors.Is(err, coordinator.ErrNoNode) && h.joined:
			return nil
		case errors.Is(err, coordinator.ErrNoNode):
			return errForgotten
		case errors.Is(err, coordinator.ErrUnknownOutcome) && pause.Wait(ctx) == nil:
		default:
			return err
		}
	}
	return nil
}

// missing returns the create operations whose znodes do not exist yet.
func (h *Handle) missing(ctx context.Context, ops []coordinator.Op) ([]coordinator.Op, error) {
	t, err := h.load(ctx, taskstore.Parts{})
	return slices.DeleteFunc(slices.Clone(ops), func(op coordinator.Op) bool {
		return slices.Contains(t.Names, path.Base(op.Path()))
	}), err
}

// DigestElements returns a hash of the elements. It does not depend on how the values are split into
// blocks.
func DigestElements(e Elements) (string, error) {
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
