package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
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
	if errors.Is(refused, coordinator.ErrUnknownOutcome) { // The end of ctx must not look like a definite failure.
		return reruns, refused
	}
	return reruns, cmp.Or(err, refused)
}

// RepairOne repairs a task, an array, a workflow or a step, and returns the run that continues it. A repair can
// also submit the task's dependents and children, or the other steps of its workflow.
func RepairOne(ctx context.Context, q Queue, id task.ID, how retries.PlanRequest) (Ref, error) {
	reruns, err := RepairTask(ctx, q, id, how)
	if err != nil {
		return Ref{}, err
	}
	own := OwnRerun(reruns)
	switch {
	case own.As.ID == "":
		o, err := q.Outcome(ctx, id)
		return Ref{ID: o.Decider}, err
	case own.Of == id:
		return own.As, nil
	}
	t, err := q.Describe(ctx, id, Lookups{})
	if err != nil || t.Spec.Step == "" {
		return own.As, err
	}
	return stepIn(ctx, q, own.As, t.Spec.Step)
}

// OwnRerun returns the new run of the selected work, given the new tasks of a repair of one ID. It returns the zero
// value if only dependents or children were left to run.
func OwnRerun(reruns []Rerun) Rerun {
	for _, r := range reruns {
		if !r.Dependent {
			return r
		}
	}
	return Rerun{}
}

// stepIn returns a step of a workflow's new run, or the run itself if the step runs alone.
func stepIn(ctx context.Context, q Queue, run Ref, name string) (Ref, error) {
	steps, err := q.Steps(ctx, run.ID)
	if errors.Is(err, submit.ErrNoWorkflow) {
		return run, nil
	}
	if err != nil {
		return run, err
	}
	for _, s := range steps {
		if s.Name == name {
			return Ref{ID: s.Task.ID}, nil
		}
	}
	return run, fmt.Errorf("the workflow continues as %s, which has no step %q", run.ID, name)
}

// ResumeOne calls [RepairOne] for a resume without options.
func ResumeOne(ctx context.Context, q Queue, id task.ID) (Ref, error) {
	return RepairOne(ctx, q, id, retries.PlanRequest{})
}

// RetryOne calls [RepairOne] for a retry without options.
func RetryOne(ctx context.Context, q Queue, id task.ID) (Ref, error) {
	return RepairOne(ctx, q, id, retries.PlanRequest{Retry: true})
}
