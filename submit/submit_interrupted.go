package submit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/coordinator"
)

// An array or a workflow takes several writes, and the last one lets it start. If the context ends in between,
// the submit determines the outcome of the current write. It then either is complete, or can be rolled back.

// rollbackTimeout is the extra time that a submit gets after its context is done, to resolve an unknown outcome
// or to roll back.
const rollbackTimeout = 5 * time.Second

// resolveUnknown takes the results of creating one task. If their outcome is unknown, it tries to determine it, even
// if ctx is done. Otherwise it returns them unchanged.
func resolveUnknown(ctx context.Context, h *Handle, err error) (*Handle, error) {
	unknown, ok := errors.AsType[*UnknownError](err)
	if !ok {
		return h, err
	}
	cleanup, stop := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer stop()
	switch created, failed := unknown.Resolve(cleanup); {
	case failed == nil && len(created) > 0:
		return created[0], nil
	case failed == nil && ctx.Err() != nil:
		return nil, fmt.Errorf("submit: %w", context.Cause(ctx))
	}
	return nil, err
}

// createChildrenWithGrace is like createChildren, but completes a write that it has begun before ctx was done.
func (h *Handle) createChildrenWithGrace(ctx context.Context, ops []coordinator.Op) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	writing, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stop(nil)
	defer context.AfterFunc(ctx, func() { time.AfterFunc(rollbackTimeout, func() { stop(context.Cause(ctx)) }) })()
	return h.createChildren(writing, ops)
}

// RollBackArray takes the results of [Client.SubmitArray], and cancels the array if ctx has interrupted that call.
// An array with an idempotency key is left in place, because a repeated submit can complete it.
//
// SubmitArray does not roll back by itself: callers of the public method cancel the array, and would get [ErrFinal].
func RollBackArray(ctx context.Context, a *Array, err error) error {
	if err == nil || ctx.Err() == nil || a.Spec.Key != "" {
		return err
	}
	return a.rollBack(ctx, err)
}

// rollBack cancels a task whose submit has failed with err, and returns the submit's error.
func (h *Handle) rollBack(ctx context.Context, err error) error {
	cleanup, stop := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer stop()
	if _, failed := h.RequestCancel(cleanup); failed != nil {
		return fmt.Errorf("%w: %w; cancel %s, so that none of the tasks runs: %w", coordinator.ErrUnknownOutcome, err, h.id, failed)
	}
	return err
}
