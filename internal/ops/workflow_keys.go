package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// SubmitExpanded submits a workflow after [workflow.ExpandKeys]. The "written" parameter is the result of
// [workflow.Keys] before the expansion. Release 1.1.0 has stored keys as written, so such a key stays in effect
// while a task with the same values of its parameters holds it.
func SubmitExpanded(ctx context.Context, q Queue, spec task.Spec, written []string) (WorkflowRef, error) {
	keys := workflow.Keys(spec)
	written = slices.Clone(written)
	if written[0] = cmp.Or(written[0], spec.Key); slices.Equal(keys, written) {
		return q.SubmitWorkflow(ctx, spec)
	}
	for i, key := range written {
		coversSteps := i == 0 && key != "" && !spec.Unique // The workflow's digest includes the keys of its steps.
		if key == keys[i] && !coversSteps {
			continue
		}
		params, isHeld, err := paramsOfHolder(ctx, q, key)
		if err != nil {
			return WorkflowRef{}, err
		}
		if expanded, _ := workflow.ExpandKey(key, params); isHeld && expanded == keys[i] {
			keys[i] = key
		}
		// The digest decides if the history has not kept the parameters.
		if isHeld && coversSteps && (keys[i] == key || params == nil) {
			if ref, err := q.SubmitWorkflow(ctx, workflow.WithKeys(spec, written)); !errors.Is(err, submit.ErrKeyUsed) {
				return ref, err
			}
		}
	}
	return q.SubmitWorkflow(ctx, workflow.WithKeys(spec, keys))
}

// paramsOfHolder returns the parameters of the workflow or step that holds an idempotency key.
func paramsOfHolder(ctx context.Context, q Queue, key string) (params map[string]string, isHeld bool, err error) {
	var t Details
	id, err := q.TaskWithKey(ctx, key)
	if err == nil {
		t, err = q.Describe(ctx, id, Lookups{})
	}
	if errors.Is(err, submit.ErrNoTask) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	if at, expires := t.Spec.KeyFree(t.Ended); expires && !t.Ended.IsZero() && !time.Now().Before(at) {
		return nil, false, nil
	}
	if t.SpecGone && t.Spec.StepOf != "" {
		if t, err = q.Describe(ctx, t.Spec.StepOf, Lookups{}); err != nil && !errors.Is(err, submit.ErrNoTask) {
			return nil, false, err
		}
	}
	if t.Spec.Workflow != nil {
		return t.Spec.Workflow.Params, true, nil
	}
	return t.Spec.Env, true, nil
}
