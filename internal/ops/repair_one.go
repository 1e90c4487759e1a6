package ops

import (
	"cmp"
	"context"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/task"
)

// RepairTask is like [Direct.Repair] for one task. It returns the new tasks, also after an error.
func RepairTask(ctx context.Context, c Controller, id task.ID, how retries.PlanRequest) (reruns []Rerun, err error) {
	var refused error
	err = c.Repair(ctx, []task.ID{id}, how, func(r Rerun, err error) {
		refused = cmp.Or(refused, err)
		if r.As.ID != "" {
			reruns = append(reruns, r)
		}
	})
	return reruns, cmp.Or(err, refused)
}

// RepairOne repairs a task, an array, a workflow or a step, and returns the run that continues it. A repair can
// also submit the task's dependents, or the other steps of its workflow.
func RepairOne(ctx context.Context, q Queue, id task.ID, how retries.PlanRequest) (Ref, error) {
	reruns, err := RepairTask(ctx, q, id, how)
	if err != nil {
		return Ref{}, err
	}
	var own Rerun
	if len(reruns) > 0 && !reruns[0].Dependent { // A task is submitted before its dependents.
		own = reruns[0]
	}
	if own.Of == id {
		return own.As, nil
	}
	o, err := q.Outcome(ctx, id)
	if o.Decider == id && own.As.ID != "" { // A success is final, so the outcome ignores the new run.
		return own.As, nil
	}
	return Ref{ID: o.Decider}, err
}

// ResumeOne calls [RepairOne] for a resume without options.
func ResumeOne(ctx context.Context, q Queue, id task.ID) (Ref, error) {
	return RepairOne(ctx, q, id, retries.PlanRequest{})
}

// RetryOne calls [RepairOne] for a retry without options.
func RetryOne(ctx context.Context, q Queue, id task.ID) (Ref, error) {
	return RepairOne(ctx, q, id, retries.PlanRequest{Retry: true})
}
