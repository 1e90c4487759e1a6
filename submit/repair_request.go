package submit

import (
	"cmp"
	"context"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/task"
)

// A Rerun pairs a task with the new task that repeats it.
type Rerun struct {
	Of   task.ID
	As   *Handle // nil in a dry run, and after a refusal
	Plan []retries.Decision

	// Selected holds the IDs in the request that stand for this work. It is empty for a dependent of the selected work.
	Selected []task.ID

	// RetriedAs is set after a refusal if another repair has submitted the new task.
	RetriedAs task.ID

	root task.ID // the first run of the family

	KeptParams []string // the parameters whose old values replace those of the schedule's present definition
}

// Repair retries or resumes finished tasks, arrays and workflows, together with their dependents, as [retries.Plan]
// decides. Work that several IDs select runs once. The report function receives each new task and each refusal,
// dependencies first. A refusal wraps [ErrSucceeded] if there is nothing to run.
//
// A workflow gets one new run; see [Repairer.Workflow]. An unsuccessful step stands for its workflow. For the keys of a
// new task, see [Repairer.Resubmit].
//
// The children whose failures have ended a durable function are repaired before it, but reported after it. If how.Matched
// is set, a child that has failed with its parent stands for that parent, and work that has been retried is skipped.
// Concurrent repairs create one new run of each task.
//
// The new tasks keep their owners. A verified caller repairs only the dependents that have the task's
// owner, because the API has checked the caller's permission only for that owner.
func (c *Repairer) Repair(ctx context.Context, ids []task.ID, how retries.PlanRequest, report func(Rerun, error)) error {
	if err := validateRepair(how); err != nil {
		return err
	}
	ctx = caller.Inheriting(ctx)
	call := c.newCall(!how.FromStart)
	call.children.request, call.choices = how, newChoices(ids, how)
	selected, err := call.selectLineages(ctx, ids, how, report)
	for _, l := range selected {
		call.children.requested[l.member.FamilyRoot()] = l.selectedBy
	}
	switch {
	case err != nil:
	case len(how.From) > 0:
		err = call.repairFromSteps(ctx, selected, how, report)
	default:
		err = call.repair(ctx, selected, how, report)
	}
	if err != nil {
		return err
	}
	return context.Cause(ctx)
}

func validateRepair(how retries.PlanRequest) error {
	changed := how.Changes.Apply(task.Spec{})
	switch err := cmp.Or(how.Changes.Validate(), checkSizes(&changed), checkSizes(how.File)); {
	case err != nil:
		return InvalidError(err.Error())
	case how.File != nil && (how.File.Workflow == nil || len(how.File.Workflow.Plan) == 0):
		return InvalidError("the corrected workflow has no steps")
	case how.File != nil && how.Current:
		return InvalidError("a repair uses either a corrected workflow or the schedule's present definition")
	case how.Original && how.Current:
		return InvalidError("--original cannot be used with --current")
	case how.Original && how.File != nil:
		return InvalidError("a repair uses either a corrected workflow or the original definition")
	case how.FromStart && len(how.From) > 0:
		return InvalidError("--from cannot be used with --from-start, which runs every step again")
	}
	return nil
}

// A ResumeSeries resumes the runs of one schedule for a backfill. If the schedule forbids overlapping runs, each new run
// waits for the unfinished runs, like any run of a backfill. It is not safe for concurrent use.
type ResumeSeries struct{ call *repairCall }

// NewSeries returns a ResumeSeries that has resumed nothing.
func (c *Repairer) NewSeries() ResumeSeries { return ResumeSeries{c.newCall(true)} }

// Resume resumes a workflow that the caller has found to be the newest run of its time. It fails with the error of the
// isNewest function, which is atomic with the submit and may be called several times. See [Repairer.Workflow] for
// the other errors.
func (s ResumeSeries) Resume(ctx context.Context, id task.ID, how retries.PlanRequest, isNewest func(context.Context) error) (Rerun, error) {
	s.call.isNewest, s.call.children.request, s.call.choices = isNewest, how, newChoices(nil, how)
	return s.call.rerunWorkflow(ctx, id, how)
}
