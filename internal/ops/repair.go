package ops

import (
	"context"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// ErrWouldSkip is returned if the new task of a retry would be skipped immediately, because one of
// its dependencies ended in the wrong state and has not been retried. It wraps
// [submit.ErrNotAgain].
var ErrWouldSkip = submit.ErrWouldSkip

// A RetriedError reports that the failed elements of an array have already been retried.
type RetriedError = submit.RetriedError

// A Rerun pairs a task with the new task that repeats it.
type Rerun struct {
	Of task.ID `json:"of"` // The original task.
	As Ref     `json:"as"` // The new task. Its ID is empty in a dry run.

	// Dependent is true if the original was not selected, but depends on work that runs again.
	Dependent bool `json:"dependent,omitempty"`

	// Selected holds the IDs in the request that stand for the original, such as the steps of a workflow.
	Selected []task.ID `json:"selected,omitempty"`

	// RetriedAs is set together with an error if another request has submitted the new task.
	RetriedAs task.ID `json:"retried_as,omitempty"`

	// In a dry run, Plan has every step. Otherwise it has up to 20 steps that wait or repeat successful work.
	Plan []retries.Decision `json:"plan,omitempty"`

	// KeptParams names the parameters that keep the original's value, although the resume uses the present definition of
	// a schedule that has another value.
	KeptParams []string `json:"kept_params,omitempty"`
}

func newRerun(r submit.Rerun) Rerun {
	plan := r.Plan
	if r.As != nil {
		plan = notableDecisions(plan)
	}
	return Rerun{
		Of: r.Of, As: NewRef(r.As), Dependent: len(r.Selected) == 0, Selected: r.Selected, RetriedAs: r.RetriedAs, Plan: plan,
		KeptParams: r.KeptParams,
	}
}

// maxNotable limits [Rerun].Plan, which must fit into a receipt.
const maxNotable = 20

// notableDecisions returns the parts of a plan that the user may not expect.
func notableDecisions(plan []retries.Decision) (notable []retries.Decision) {
	for _, d := range plan {
		isUnexpected := d.Repeats || d.Held || !d.At.IsZero() || d.Action == retries.ActionDrop
		if isUnexpected && len(notable) < maxNotable {
			notable = append(notable, d)
		}
	}
	return notable
}

// Repair retries or resumes finished tasks, arrays and workflows. The report function receives each new task and each
// refusal. See [submit.Repairer.Repair].
func (d Direct) Repair(ctx context.Context, ids []task.ID, how retries.PlanRequest, report func(Rerun, error)) error {
	var resumed []task.ID
	hasBegun := false
	err := d.client.Repairer().Repair(ctx, ids, how, func(r submit.Rerun, err error) {
		if r.As != nil {
			resumed = append(resumed, r.Of)
		}
		report(newRerun(r), unfinishedIf(hasBegun, err))
		hasBegun = hasBegun || r.As != nil || zkretry.IsOutage(err) && !how.DryRun
	})
	command := "resume"
	if how.Retry {
		command = "retry"
	}
	_ = d.auditTasks(ctx, nil, command, "", resumed...)
	return unfinishedIf(hasBegun, err)
}

// RetryElements submits the selected elements as a new array. See [submit.Repairer.RetryElements].
func (d Direct) RetryElements(ctx context.Context, s Selection, how retries.PlanRequest) (Ref, error) {
	if err := d.open(ctx, &s); err != nil {
		return Ref{}, err
	}
	selected := submit.ElementSelection{ID: s.ID, Ranges: s.Ranges, ByState: s.ByState}
	h, err := d.client.Repairer().RetryElements(ctx, &selected, how)
	s.Ranges = selected.Ranges
	return NewRef(h), d.auditTasks(ctx, unfinishedIf(h != nil, err), "retry", elementsText(s), s.ID)
}

// Uploads lists the files that were uploaded for a task.
func (d Direct) Uploads(ctx context.Context, id task.ID) (submit.UploadListing, error) {
	return d.client.Repairer().Uploads(ctx, id)
}
