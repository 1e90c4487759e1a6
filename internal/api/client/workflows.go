package client

import (
	"cmp"
	"context"
	"slices"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

// SubmitWorkflow implements [ops.Workflows].
func (c *Client) SubmitWorkflow(ctx context.Context, spec task.Spec) (ops.WorkflowRef, error) {
	if err := spec.Validate(); err != nil { // JSON encoding would replace invalid text.
		return ops.WorkflowRef{}, err
	}
	var plan []task.Step
	if spec.Workflow != nil {
		plan = spec.Workflow.Plan
	}
	in := newSubmission(ctx, requestKey(spec), spec)
	expires := keyExpires(spec) || slices.ContainsFunc(plan, func(s task.Step) bool { return keyExpires(s.Spec) })
	refs, err := c.awaitOutcome(c.submit(ctx, cmp.Or(spec.Key, in.Key), expires, func(ctx context.Context, base string) ([]ops.Ref, error) {
		out, err := callOnce(ctx, c, base, api.SubmitWorkflowSpec, in)
		if err == nil && out.ID == "" {
			return nil, errNoTasks
		}
		return append([]ops.Ref{out.Ref}, out.Steps...), err
	}))
	if err != nil {
		return ops.WorkflowRef{}, err
	}
	w := ops.WorkflowRef{Ref: claim(refs[0], spec.Key), Steps: refs[1:]}
	for i := range min(len(w.Steps), len(plan)) {
		w.Steps[i] = claim(w.Steps[i], spec.Key+plan[i].Spec.Key)
	}
	return w, nil
}

// Steps implements [ops.Workflows].
func (c *Client) Steps(ctx context.Context, id task.ID) ([]ops.Step, error) {
	list, err := c.FindSteps(ctx, id, ops.StepQuery{})
	return list.Steps, err
}

// FindSteps implements [ops.Workflows].
func (c *Client) FindSteps(ctx context.Context, id task.ID, q ops.StepQuery) (ops.StepList, error) {
	out, err := call(ctx, c, api.ListSteps, api.StepsQuery{TaskPath: api.TaskPath{ID: id}, StepQuery: q})
	return out.StepList, err
}
