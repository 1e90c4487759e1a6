package lookup

import (
	"context"
	"errors"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// ExclusionGuard returns the operations that make a search for conflicting tasks atomic with a submit. Call it
// before the search, and add the operations to the transaction that creates the task. That transaction fails with
// [coordinator.ErrBadVersion] if another guarded submit has succeeded in between.
//
// The guard is the data version of /schedules. Every release lets clients write that znode, no program reads its
// data, and plain submits do not depend on it. A change of a schedule also increments the version, which costs
// only another search.
func ExclusionGuard(ctx context.Context, s *coordinator.Session) ([]coordinator.Op, error) {
	stat, exists, err := s.Exists(ctx, task.SchedulesPath)
	if err == nil && !exists { // No master has started yet.
		_, err = s.Create(ctx, task.SchedulesPath, nil, coordinator.Persistent)
		if errors.Is(err, coordinator.ErrNodeExists) || errors.Is(err, coordinator.ErrUnknownOutcome) {
			err = nil // If the version is not 0, or the znode is missing, the transaction fails and is repeated.
		}
	}
	if err != nil {
		return nil, err
	}
	return []coordinator.Op{coordinator.SetOp(task.SchedulesPath, nil, stat.Version)}, nil
}

// A Precondition returns an error if an existing task conflicts with a submit. It must have no side effects.
type Precondition func(context.Context) error

type preconditionKey struct{}

// WithPrecondition returns a context for one submit. The submit creates its task only if p succeeds under an
// [ExclusionGuard].
func WithPrecondition(ctx context.Context, p Precondition) context.Context {
	return context.WithValue(ctx, preconditionKey{}, p)
}

// PreconditionOf returns the precondition in ctx, or nil.
func PreconditionOf(ctx context.Context) Precondition {
	p, _ := ctx.Value(preconditionKey{}).(Precondition)
	return p
}
