package submit

import (
	"context"
	"errors"
	"slices"

	"github.com/mwqueue/mw/task"
)

// fallsBackToGroup reports whether a workflow whose creation has failed with err must be submitted as an atomic group.
// A master before 1.1.0 has no workflow objects, and its clients leave the idempotency key with a start request.
func (c *Client) fallsBackToGroup(ctx context.Context, spec task.Spec, err error) bool {
	if err == nil || !needsNoObject(spec) {
		return false
	}
	used, isUsed := errors.AsType[*KeyUsedError](err)
	return errors.Is(err, ErrNotUnderstood) || isUsed && c.isStartRequest(ctx, used.Task)
}

// needsNoObject reports whether an atomic group behaves like the workflow, apart from having no ID.
func needsNoObject(spec task.Spec) bool {
	fansOut := func(s task.Step) bool {
		return slices.ContainsFunc(s.After, func(a task.StepAfter) bool { return a.Each != "" })
	}
	plain := task.Spec{Key: spec.Key, Name: spec.Name, Owner: spec.Owner, Parent: spec.Parent, Depth: spec.Depth}
	plan := spec.Workflow.Plan
	spec.Workflow = nil
	return string(spec.Encode()) == string(plain.Encode()) && !slices.ContainsFunc(plan, fansOut)
}

// isStartRequest reports whether a task is the start request of an atomic group.
func (c *Client) isStartRequest(ctx context.Context, id task.ID) bool {
	found, _ := c.SpecsByID(ctx, id) // after an error, the caller reports that the key is in use
	return found[id].Spec.Control == task.ControlStart
}
