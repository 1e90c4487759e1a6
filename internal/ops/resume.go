package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A Rerun pairs a task with the new task that repeats it.
type Rerun struct {
	Of task.ID `json:"of"` // The original task.
	As Ref     `json:"as"` // The new task.
}

// Resume submits again exactly what did not succeed in a finished task, array or workflow, and returns
// the new tasks. After an error, it returns those that it has submitted.
//
// A workflow gets one new run; see [submit.Client.ResumeWorkflow]. Resuming a step resumes its workflow.
// Any other task is retried together with the dependents that were skipped because of it. An array
// runs only its unsuccessful elements. The changes do not apply to skipped tasks.
//
// The new tasks keep their owners. A verified caller resumes only the dependents that have the task's
// owner, because the API has checked the caller's permission only for that owner.
//
// The error wraps [submit.ErrSucceeded] if there is nothing to run.
func (d Direct) Resume(ctx context.Context, id task.ID, changes retries.Changes) ([]Rerun, error) {
	reruns, err := d.resume(caller.Inheriting(ctx), id, changes)
	_ = d.auditTasks(ctx, nil, "resume", "", views(reruns, func(r Rerun) task.ID { return r.Of })...)
	return reruns, err
}

func (d Direct) resume(ctx context.Context, id task.ID, changes retries.Changes) ([]Rerun, error) {
	if err := changes.Validate(); err != nil {
		return nil, InvalidError(err.Error())
	}
	t, _, err := d.Task(ctx, id)
	if err != nil {
		return nil, err
	}
	if t.Spec.Workflow == nil && t.Spec.StepOf == "" {
		return d.resumeTask(ctx, t, changes)
	}
	id = cmp.Or(t.Spec.StepOf, id)
	h, err := d.ResumeWorkflow(ctx, id, changes)
	if h == nil {
		return nil, err
	}
	return []Rerun{{id, newRef(h)}}, err
}

func (d Direct) resumeTask(ctx context.Context, t submit.Task, changes retries.Changes) (reruns []Rerun, err error) {
	if t.Spec.Control != "" {
		_, err := t.Repeat()
		return nil, err
	}
	ids, err := d.unsuccessful(ctx, t)
	if err != nil {
		return nil, err
	}
	var refused error
	r := retrier{Direct: d, matched: true, changes: changes, keepsSkipped: true, retries: make(map[task.ID]task.ID), partial: make(map[task.ID]task.ID)}
	r.report = func(of task.ID, as Ref, err error) error {
		if err == nil {
			reruns = append(reruns, Rerun{of, as})
		} else if refused == nil && (len(reruns) == 0 || !errors.Is(err, ErrWouldSkip)) { // A dependent may also need another task that has failed.
			refused = err
		}
		return nil
	}
	for batch := range slices.Chunk(ids, retryBatch) {
		if err := r.retryMany(ctx, batch); err != nil {
			return reruns, err
		}
	}
	return reruns, refused
}

// unsuccessful returns the runs to retry in order to resume t, dependencies first. A dependent counts
// if it was skipped, even if a retry of it has failed since.
func (d Direct) unsuccessful(ctx context.Context, t submit.Task) (ids []task.ID, err error) {
	first := retries.LinkOf(t.ID, t.Spec).FamilyRoot()
	var later []submit.Task
	for other, err := range d.Client.All(ctx, submit.Query{NoControl: true, Brief: true}) {
		if err != nil {
			return nil, err
		}
		if task.CompareIDs(other.ID, first) < 0 {
			break
		}
		if other.Spec.Owner != t.Spec.Owner && caller.From(ctx).Verified {
			continue
		}
		if link := retries.LinkOf(other.ID, other.Spec); link.IsRetry() || wasSkipped(other) {
			spec := task.Spec{After: other.Spec.After, RetryOf: link.Of, RetryRoot: link.Root, StepOf: other.Spec.StepOf}
			later = append(later, submit.Task{ID: other.ID, State: other.State, Spec: spec})
		}
	}
	members := []retries.Link{retries.LinkOf(t.ID, t.Spec)}
	reached := map[task.ID]bool{first: true, t.ID: true}
	needsReached := func(a task.After) bool { return reached[a.Task] && cmp.Or(a.If, task.IfDone) == task.IfDone }
	for _, other := range slices.Backward(later) {
		switch link := retries.LinkOf(other.ID, other.Spec); {
		case reached[link.FamilyRoot()]:
			reached[other.ID] = true
		case wasSkipped(other) && other.Spec.StepOf == "" && slices.ContainsFunc(other.Spec.After, needsReached):
			reached[other.ID], reached[link.FamilyRoot()], members = true, true, append(members, link)
		}
	}
	for i, member := range members {
		family, err := d.Retries().Whole(ctx, member)
		if err != nil {
			return nil, fmt.Errorf("submit: %s: %w", member.ID, err)
		}
		switch o := family.Outcome(); {
		case o.Status == "" && i == 0:
			return nil, NotEndedError(o.Decider)
		case o.Failed() && o.Elements != nil && o.IsArray:
			ids = append(ids, o.Task) // Only the first run has the values of all elements.
		case o.Failed():
			ids = append(ids, o.Decider)
		}
	}
	if len(ids) == 0 {
		return nil, fmt.Errorf("%s %w", t.ID, submit.ErrSucceeded)
	}
	return ids, nil
}

// wasSkipped reports whether a task or some of its elements may have been skipped.
func wasSkipped(t submit.Task) bool {
	return t.State == string(task.StatusSkipped) || t.State == string(task.StatusFailed) && t.Spec.Source(task.EachElement) != ""
}

// change applies the retrier's changes to the retry of t.
func (r *retrier) change(t submit.Task, spec task.Spec) task.Spec {
	if r.keepsSkipped && t.State == string(task.StatusSkipped) {
		return spec
	}
	return r.changes.Apply(spec)
}

// repeatWorkflow retries a workflow with all of its steps. If a filter matched the workflow, only its
// unsuccessful steps run again.
func (r *retrier) repeatWorkflow(ctx context.Context, t submit.Task) (Ref, error) {
	rerun := r.RepeatWorkflow
	if r.matched && t.State != string(task.StatusDone) {
		rerun = r.ResumeWorkflow
	}
	h, err := rerun(ctx, t.ID, r.changes)
	if err == nil {
		r.retries[t.ID] = h.ID()
	}
	if r.matched && errors.Is(err, submit.ErrSucceeded) {
		err = nil
	}
	return newRef(h), err
}
