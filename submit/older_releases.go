package submit

import (
	"context"

	"github.com/mwqueue/mw/internal/client"
	"github.com/mwqueue/mw/internal/client/repair"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/task"
)

// Repairs returns the implementation of retry and resume in the form of release 1.3.0.
//
// Deprecated: use [Client.Resubmit], [Client.ResumeWorkflow] and the other methods of Client.
func (c *Client) Repairs() *releasedRepairer { return &releasedRepairer{c.repairer()} }

// A releasedRepairer is a [repair.Repairer] that reports new tasks as releasedRefs.
type releasedRepairer struct{ *repairer }

// The alias keeps the embedded field unexported.
type repairer = repair.Repairer

// A releasedRef refers to a new task. It is zero if no task was submitted.
type releasedRef struct {
	ID     task.ID
	Joined bool
	Handle any // a *Handle
}

func releasedRefOf(h *Handle) releasedRef {
	if h == nil {
		return releasedRef{}
	}
	return releasedRef{h.ID(), h.Joined(), h}
}

type releasedRerun struct {
	Of   task.ID
	As   releasedRef
	Plan []retries.Decision
}

type releasedElements Elements

func (e releasedElements) Digest() (string, error) { return client.DigestElements(Elements(e)) }

func (r *releasedRepairer) Resubmit(ctx context.Context, original, spec task.Spec, e releasedElements) (releasedRef, error) {
	h, err := r.repairer.Resubmit(ctx, original, spec, Elements(e))
	return releasedRefOf(h), err
}

func (r *releasedRepairer) Retry(ctx context.Context, targets repair.Targets, report func(task.ID, releasedRef, error) error) error {
	return r.repairer.Retry(ctx, targets, func(rerun repair.Rerun, err error) error {
		return report(rerun.Of, releasedRefOf(rerun.As), err)
	})
}

func (r *releasedRepairer) RetryElements(ctx context.Context, s *repair.Selection, changes ...retries.Changes) (releasedRef, error) {
	h, err := r.repairer.RetryElements(ctx, s, changes...)
	return releasedRefOf(h), err
}

func (r *releasedRepairer) Resume(ctx context.Context, ids []task.ID, how retries.PlanRequest, report func(releasedRerun, error)) error {
	return r.repairer.Resume(ctx, ids, how, func(x repair.Rerun, err error) {
		report(releasedRerun{x.Of, releasedRefOf(x.As), x.Plan}, err)
	})
}

func (r *releasedRepairer) Workflow(ctx context.Context, id task.ID, how retries.PlanRequest) (releasedRef, []retries.Decision, error) {
	h, plan, err := r.repairer.Workflow(ctx, id, how)
	return releasedRefOf(h), plan, err
}
