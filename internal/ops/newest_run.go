package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// NewestRun returns the newest run of a workflow, or the newest task with which such a run has repeated a whole
// step. For any other task, it returns id. Unlike in [Inspector.Outcome], a success is not final, because a resume
// can repeat successful work.
func NewestRun(ctx context.Context, q Queue, id task.ID) (task.ID, error) {
	found, err := q.Lookup(ctx, []task.ID{id})
	if err != nil || len(found) == 0 {
		return id, err
	}
	spec := found[0].Spec
	if spec.Workflow == nil && spec.StepOf == "" {
		return id, nil
	}
	workflow := id
	if spec.Workflow == nil {
		workflow = spec.StepOf
	}
	runs, err := laterRuns(ctx, q, workflow)
	if err != nil {
		return id, err
	}
	for _, run := range slices.Backward(runs) {
		if workflow == id {
			return run, nil
		}
		named, err := q.FindSteps(ctx, run, StepQuery{Name: spec.Step})
		if err != nil && !errors.Is(err, submit.ErrNoTask) {
			return id, err
		}
		for _, s := range named.Steps {
			if s.Name == spec.Step && s.Task.Spec.StepOf == run && retries.Earlier(s.Task.ID, s.Task.Spec) == "" {
				return s.Task.ID, nil
			}
		}
	}
	return id, nil
}

// laterRuns returns the resumes and retries that follow a run of a workflow, oldest first.
func laterRuns(ctx context.Context, q Queue, workflow task.ID) (runs []task.ID, _ error) {
	visited := make(map[task.ID]bool)
	for next := []task.ID{workflow}; len(next) > 0; next = next[1:] {
		if next[0] == "" || visited[next[0]] {
			continue
		}
		visited[next[0]] = true
		t, err := q.Describe(ctx, next[0], Lookups{Retry: true})
		if errors.Is(err, submit.ErrNoTask) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if task.CompareIDs(t.ID, workflow) > 0 {
			runs = append(runs, t.ID)
		}
		next = append(next, t.RetriedAs, cmp.Or(t.Spec.RetryRoot, t.Spec.RetryOf)) // A retry may repeat an earlier run.
	}
	slices.SortFunc(runs, task.CompareIDs)
	return runs, nil
}
