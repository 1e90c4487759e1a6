package ops

import (
	"context"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/task"
)

// ResumeOne resumes a task, an array, a workflow or a step, and returns the run that continues it. A resume can
// also submit the task's dependents, or the other steps of its workflow.
func ResumeOne(ctx context.Context, q Queue, id task.ID) (Ref, error) {
	reruns, err := q.Resume(ctx, id, retries.Changes{})
	if err != nil {
		return Ref{}, err
	}
	for _, r := range reruns {
		if r.Of == id {
			return r.As, nil
		}
	}
	o, err := q.Outcome(ctx, id)
	return Ref{ID: o.Decider}, err
}

// OwnRerun returns the new run of a resumed task, or of a resumed step's workflow. The reruns are those of a resume
// of only that task. The ID is empty if the resume has submitted nothing, or only the task's dependents.
func OwnRerun(ctx context.Context, q Queue, resumed Task, reruns []Rerun) (Ref, task.Spec, error) {
	if len(reruns) == 0 {
		return Ref{}, task.Spec{}, nil
	}
	first := reruns[0].As // A task is submitted before its dependents.
	t, err := q.Describe(ctx, first.ID, Lookups{})
	isOwnWorkflow := t.Spec.Workflow != nil && (resumed.Spec.Workflow != nil || resumed.Spec.StepOf != "")
	isOwn := isOwnWorkflow || retries.LinkOf(t.ID, t.Spec).FamilyRoot() == retries.LinkOf(resumed.ID, resumed.Spec).FamilyRoot()
	if err != nil || !isOwn {
		return Ref{}, task.Spec{}, err
	}
	return first, t.Spec, nil
}
