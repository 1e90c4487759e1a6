package library

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// SubmitWorkflow is like [Client.SubmitOne] for a workflow as its author has built it. The prepare function returns
// the spec that runs. It is not called for a child that a durable function has recorded.
//
// [workflow.BuiltKeyForm] identifies the workflow, so the submit also finds a workflow that release 1.6.0 has stored.
func (c *Client) SubmitWorkflow(ctx context.Context, built task.Spec, types ArgumentTypes, prepare func(task.Spec) (task.Spec, error)) (ops.Ref, error) {
	keyForm, err := workflow.BuiltKeyForm(built)
	if err := cmp.Or(err, keyForm.Validate()); err != nil {
		return ops.Ref{}, err
	}
	// The digests of stored idempotency keys cover this word and its position.
	keyForm.Requires = append(keyForm.Requires, task.WordWorkflow)
	return c.SubmitOne(ctx, keyForm, submit.Elements{}, types, func(ctx context.Context, via ops.Queue, adopted task.Spec) (ops.Ref, error) {
		var created ops.WorkflowRef
		spec, err := prepare(built)
		if err = cmp.Or(err, checkUnscheduled(built)); err == nil {
			spec.Key, spec.Labels, spec.Parent, spec.Depth = adopted.Key, adopted.Labels, adopted.Parent, adopted.Depth
			if created, err = via.SubmitWorkflow(ctx, spec); !errors.Is(err, submit.ErrKeyUsed) {
				return created.Ref, err
			}
		} else if adopted.Unique { // A successor of the key's holder would be a new workflow.
			return ops.Ref{}, err
		}
		if isHeld, lookupErr := isHeldByVersion1(ctx, via, adopted.Key); !isHeld {
			return ops.Ref{}, cmp.Or(lookupErr, err)
		}
		created, err = via.SubmitWorkflow(ctx, adopted)
		return created.Ref, err
	})
}

// isHeldByVersion1 reports whether a task without version 2's rules holds an idempotency key.
func isHeldByVersion1(ctx context.Context, q ops.Queue, key string) (bool, error) {
	if key == "" {
		return false, nil
	}
	var holder ops.Details
	id, err := q.TaskWithKey(ctx, key)
	if err == nil {
		holder, err = q.Describe(ctx, id, ops.Lookups{})
	}
	if errors.Is(err, submit.ErrNoTask) {
		return false, nil
	}
	freeAt, expires := holder.Spec.KeyFree(holder.Ended)
	isFree := expires && !holder.Ended.IsZero() && !time.Now().Before(freeAt)
	return err == nil && holder.Spec.Version < 2 && !isFree, err
}

// checkUnscheduled rejects a condition that would take a submitted run for the run of a schedule.
func checkUnscheduled(built task.Spec) error {
	for _, step := range built.Workflow.Plan {
		if workflow.TestsMissingTime(step.Spec.If) {
			return fmt.Errorf("step %.60s: If tests whether scheduled is nil, but every run has a time: decide in the program whether to add the step", step.Name)
		}
	}
	return nil
}
