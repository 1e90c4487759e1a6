package master

import (
	"context"
	"errors"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/retries/lookup"
	"github.com/mwqueue/mw/internal/workflow"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// fanOut turns a task into an array, with one element for each item in the result of its
// [task.EachItem] dependency. One transaction rewrites the spec and stores the values. Without items,
// the task is done.
func (j jobRunner) fanOut(ctx context.Context, id task.ID, spec task.Spec, version int32) (board.JobResult, error) {
	source := spec.Source(task.EachItem)
	o, err := j.retries.Outcome(ctx, j.s, source, lookup.Everything)
	var f task.Finished
	if err == nil {
		f, err = j.readFinished(ctx, o.Decider)
	}
	if err != nil && !errors.Is(err, lookup.ErrNoTask) {
		return board.JobResult{}, err
	}
	fail := func(why any) (board.JobResult, error) {
		return ending(task.StatusFailed, "cannot fan out over the result of %s: %v", source, why), nil
	}
	switch {
	case o.IsArray || len(f.Last.Steps) > 0:
		return fail("it is an array or a workflow, but the items must come from a single task")
	case f.Status != task.StatusDone || f.Last.Outcome == "" || f.Last.ResultBytes > 0:
		return fail("the result is no longer stored; run that task again")
	}
	items, err := workflow.Items(f.Last.Result)
	if err != nil {
		return fail(err)
	}
	if len(items) == 0 {
		done := ending(task.StatusDone, "")
		done.Attempt.Warning = "nothing ran, because the result of " + string(source) + " has no items"
		return done, nil
	}
	shape, values, err := workflow.Pack(items)
	if err != nil {
		return fail(err)
	}
	key, err := j.sealKeyFor(ctx, spec)
	if err != nil {
		return board.JobResult{}, err
	}
	spec = key.SealFanOut(spec, workflow.WithArray(spec, &shape), values)
	ops := []coordinator.Op{coordinator.SetOp(task.Path(id), spec.Encode(), version)}
	for _, z := range workflow.ElementZnodes(id, shape.Count, values, nil) {
		ops = append(ops, createOp(z.Path, z.Data))
	}
	if err = j.term.Write(ctx, ops...); isDefinite(err) {
		return fail(err)
	}
	return board.JobResult{}, err
}
