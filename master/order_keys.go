package master

import (
	"context"
	"errors"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/record/bulk"
	"github.com/mwqueue/mw/internal/record/orderkey"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/internal/store/orderblock"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

func orderReleasedPath(id task.ID) string { return task.Path(id) + "/" + orderkey.ReleasedName }

func orderSkippedPath(id task.ID) string { return task.Path(id) + "/" + orderkey.SkippedName }

// orderBlock answers a [board.OrderBlock] question, given the read of the task's spec.
func (r reader) orderBlock(ctx context.Context, id task.ID, spec coordinator.Got) (a board.Answer) {
	if parseTask(&spec, &a); a.Spec.OrderKey == "" {
		return a
	}
	if r.retries == nil { // The next term reads the task again.
		return board.Answer{Err: errors.New("only the active master examines blocked order keys")}
	}
	verdict, err := orderblock.Checker{Session: r.s, Retries: &r.retries.finder}.Examine(ctx, id)
	if errors.Is(err, coordinator.ErrNoAuth) { // The cause is unknown, and another read would not change that.
		return a
	}
	if err != nil || verdict == orderblock.Free {
		return board.Answer{Err: err}
	}
	a.ReleasesOrder = verdict == orderblock.Unneeded
	if a.Spec.StepOf != "" {
		a.HasJournal, a.Err = durable.HasJournal(ctx, r.s, id, &a.Spec)
	}
	return a
}

// markTimedOutSteps marks the unfinished steps that must keep their order keys after a workflow's timeout. The marks
// distinguish those steps from the steps that a user has cancelled, so they must exist before the steps are cancelled.
func (j jobRunner) markTimedOutSteps(ctx context.Context, unfinished bulk.Set) error {
	for ids := range slices.Chunk(workflow.Manifest{Own: unfinished}.IDs(), readBatch) {
		steps, err := taskstore.LoadEach(ctx, j.s, ids, taskstore.Parts{})
		if err != nil {
			return err
		}
		for _, t := range steps {
			if t.IsFinished() || t.Spec.OrderKey == "" || t.Spec.OrderContinue || t.Spec.AllowFailure || t.Spec.Finally {
				continue
			}
			err := j.term.Write(ctx, createOp(task.Path(t.ID)+"/"+orderkey.TimeoutName, nil))
			if unlessGone(err) != nil && !errors.Is(err, coordinator.ErrNodeExists) && !errors.Is(err, coordinator.ErrNoAuth) {
				return err
			}
		}
	}
	return nil
}
