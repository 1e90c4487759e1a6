package ops

import (
	"context"
	"slices"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A sender sends one kind of control request, like [submit.Client.CancelMany].
type sender = func(ctx context.Context, ids []task.ID, answered func(task.ID, error)) error

// hold is the [sender] of [Hold].
func (d Direct) hold(ctx context.Context, ids []task.ID, answered func(task.ID, error)) error {
	workflows, others, err := d.separate(ctx, ids, func(t submit.Task) bool { return t.Spec.Workflow != nil })
	if err != nil {
		return err
	}
	for _, w := range workflows {
		answered(w.ID, d.client.HoldWorkflow(ctx, w.ID))
	}
	return d.client.HoldMany(ctx, others, answered)
}

// releaser returns the [sender] of [Release]. It opens no gate if a filter has matched the tasks.
func (d Direct) releaser(isMatched bool) sender {
	return func(ctx context.Context, ids []task.ID, answered func(task.ID, error)) error {
		special, others, err := d.separate(ctx, ids, func(t submit.Task) bool { return t.Spec.Workflow != nil || t.IsClosedGate() })
		if err != nil {
			return err
		}
		var gates, workflows []task.ID
		for _, t := range special {
			switch {
			case t.Spec.Workflow != nil:
				workflows = append(workflows, t.ID)
			case isMatched:
				answered(t.ID, submit.ClosedGateError(t))
			default:
				gates = append(gates, t.ID)
			}
		}
		// The steps come first, so that the release of their workflow does not report them as held.
		if err := d.client.OpenGates(ctx, gates, answered); err != nil {
			return err
		}
		if err := d.client.ReleaseMany(ctx, others, answered); err != nil {
			return err
		}
		for _, id := range workflows {
			answered(id, d.client.ReleaseWorkflow(ctx, id))
		}
		return nil
	}
}

// separate reads tasks. It returns the tasks that the function selects, and the IDs of all other tasks.
func (d Direct) separate(ctx context.Context, ids []task.ID, selects func(submit.Task) bool) (selected []submit.Task, others []task.ID, _ error) {
	const batchSize = 10 * specBatch // Few specs are kept, and a hold must not be slow.
	for batch := range slices.Chunk(ids, batchSize) {
		found, err := d.client.SpecsByID(ctx, batch...)
		if err != nil {
			return nil, nil, err
		}
		for _, id := range batch {
			if t := found[id]; selects(t) {
				selected = append(selected, t)
			} else {
				others = append(others, id)
			}
		}
	}
	return selected, others, nil
}
