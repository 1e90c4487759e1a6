package master

import (
	"context"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/record/orderkey"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

func orderReleasedPath(id task.ID) string { return task.Path(id) + "/" + orderkey.ReleasedName }

// orderBlock answers a [board.OrderBlock] question, given the read of the task's spec.
func (r reader) orderBlock(ctx context.Context, id task.ID, spec coordinator.Got) (a board.Answer) {
	if parseTask(&spec, &a); a.Spec.OrderKey == "" {
		return a
	}
	if released, err := lookup.Exists(ctx, r.s, orderReleasedPath(id)); err != nil || released {
		return board.Answer{Err: err}
	}
	if a.Spec.StepOf != "" {
		a.HasJournal, a.Err = durable.HasJournal(ctx, r.s, id, &a.Spec)
	}
	return a
}
