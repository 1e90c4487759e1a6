package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// ErrWouldSkip reports that a retry would be skipped immediately, because one of its dependencies ended in the wrong
// state and has not been retried. It wraps [ErrNotAgain].
var ErrWouldSkip = fmt.Errorf("%w", ErrNotAgain)

// errUnmetDependency is [ErrWouldSkip] for a workflow, whose refusal has the API code of [ErrNotAgain].
var errUnmetDependency = fmt.Errorf("%w", ErrNotAgain)

// A RetriedError reports that the failed elements of an array have already been retried.
type RetriedError struct{ ID, As task.ID }

func (e *RetriedError) Error() string {
	return fmt.Sprintf("the failed elements of %s were already retried as %s", e.ID, e.As)
}

// retryBatch is the number of tasks that a bulk retry reads and submits at a time. Specs can be large.
const retryBatch = 100

// RetrySpec returns the spec for a retry of t, or the reason why t cannot be retried.
func RetrySpec(t Task) (task.Spec, error) {
	spec, err := t.Repeat()
	if t.Spec.Workflow != nil && !t.SpecGone { // A workflow is retried through its steps.
		err = nil
	}
	if err == nil && t.Ended.IsZero() {
		err = NotEndedError(t.ID)
	}
	return spec, err
}

// A retrier submits the plan of a repair.
type retrier struct {
	*repairCall
	how     retries.PlanRequest
	reports func(Rerun, error)
	steps   *stepResolver
	planned map[task.ID]*lineage // by the run to repeat

	undecided map[task.ID]bool // the runs whose repair needs a choice of the user

	retries map[task.ID]task.ID // Maps each task to its retry, if that includes all elements.
	partial map[task.ID]task.ID // Maps each task to its retry, even if that has only the unsuccessful elements.
	pending []task.Spec         // The next batch.
}

// submitPlanned submits the new tasks of the given lineages, in order.
func (c *repairCall) submitPlanned(ctx context.Context, planned []*lineage, how retries.PlanRequest, report func(Rerun, error)) error {
	r := retrier{
		repairCall: c, how: how, reports: report, steps: newStepResolver(c.Repairer), undecided: make(map[task.ID]bool),
		planned: make(map[task.ID]*lineage), retries: make(map[task.ID]task.ID), partial: make(map[task.ID]task.ID),
	}
	var ids []task.ID
	for _, l := range planned {
		ids, r.planned[l.decision.Task] = append(ids, l.decision.Task), l
	}
	for batch := range slices.Chunk(ids, retryBatch) {
		if err := r.submitBatch(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

// report reports the new task of a planned run, or the refusal.
func (r *retrier) report(of task.ID, as *Handle, err error) {
	r.reportRerun(r.planned[of], r.planned[of].rerun(as), err)
}

// rerun describes the new task of a planned lineage that is no workflow.
func (l *lineage) rerun(as *Handle) Rerun {
	return Rerun{Of: l.decision.Task, As: as, Plan: []retries.Decision{l.decision}}
}

func (r *retrier) reportRerun(l *lineage, rerun Rerun, err error) {
	if _, isUncompared := errors.AsType[*UncomparedError](err); isUncompared { // It ends the repair; see submitBatch.
		return
	}
	r.hasSubmitted = r.hasSubmitted || rerun.As != nil
	r.recordUndecided(l, err)
	// A dependent may also need another task that has failed.
	wouldSkip := errors.Is(err, ErrWouldSkip) || errors.Is(err, errUnmetDependency)
	if wouldSkip && !l.isSelected() && l.origin.isReported {
		return
	}
	if wouldSkip && r.how.Matched && len(l.member.inputs) > 0 && !slices.ContainsFunc(l.member.inputs, needsSuccess) {
		err = needlessError(fmt.Sprintf("%s needs no repair, because it runs only after a failure", l.member.ID))
	}
	if as := rerun.As; as != nil {
		l.hasNewTask, l.origin.hasNewTask = true, true
		for _, run := range l.runs {
			r.partial[run.ID] = as.ID()
			if r.retries[l.decision.Task] == as.ID() {
				r.retries[run.ID] = as.ID()
			}
		}
	}
	l.isReported, rerun.Selected, rerun.root = true, l.selectedBy, l.member.FamilyRoot()
	if err == nil && rerun.As != nil {
		r.children.repaired[rerun.root] = rerun.As.ID()
	} else if err == nil {
		r.children.repaired[rerun.root] = l.decision.Task
	}
	r.reports(rerun, err)
}

// recordRetry notes a retry that includes all elements of its original.
func (r *retrier) recordRetry(of task.ID, as *Handle) {
	r.retries[of] = as.ID()
	r.submitted[as.ID()] = true
}

func isRefusal(err error) bool {
	return errors.Is(err, ErrNotAgain) || errors.Is(err, ErrNotEnded)
}

// resubmit submits the new run of a task or an array, outside any batch.
func (r *retrier) resubmit(ctx context.Context, t Task) (*Handle, error) {
	spec, err := r.prepare(ctx, t)
	if err != nil {
		return nil, err
	}
	if spec.Array != nil {
		return r.resubmitArray(ctx, t.ID, spec)
	}
	h, err := r.resubmitSpec(ctx, t.Spec, spec, Elements{})
	if err != nil {
		return nil, fmt.Errorf("retry %s: %w", t.ID, err)
	}
	r.recordRetry(t.ID, h)
	return h, nil
}

// repairWorkflow submits the new run of a workflow.
func (r *retrier) repairWorkflow(ctx context.Context, l *lineage) (Rerun, error) {
	how := l.workflowRequest(r.how)
	how.Renewed = r.retries
	rerun, err := r.rerunWorkflow(ctx, l.decision.Task, how)
	switch {
	case errors.Is(err, retries.ErrNoStep):
		err = InvalidError(err.Error())
	case err == nil && how.DryRun:
		r.submitted[l.decision.Task] = true
	case err == nil:
		r.recordRetry(l.decision.Task, rerun.As)
	}
	return rerun, err
}

// workflowRequest returns the part of a request that applies to the lineage of a workflow.
func (l *lineage) workflowRequest(how retries.PlanRequest) retries.PlanRequest {
	if !l.isSelected() {
		return retries.PlanRequest{DryRun: how.DryRun}
	}
	how.FromStart, how.From = l.startsOver, slices.Concat(how.From, l.from)
	return how
}

func (r *retrier) resubmitArray(ctx context.Context, id task.ID, spec task.Spec) (*Handle, error) {
	a, ranges, err := r.openArray(ctx, id)
	if errors.Is(err, taskstore.ErrNoTask) {
		err = fmt.Errorf("%s %w: %w", id, ErrNotAgain, ErrElementsGone)
	}
	if err != nil {
		return nil, err
	}
	family, err := r.settledFamily(ctx, id)
	if err != nil {
		return nil, err
	}
	all := retries.Count(ranges)
	if rest := family.Outcome().Unsuccessful(); !r.repeats(id) && len(rest) > 0 {
		ranges = rest
	}
	var h *Handle
	hasNewSource := spec.Source(task.EachItem) != a.Spec.Source(task.EachItem)
	if hasNewSource && retries.Count(ranges) == spec.Array.Count {
		h, err = r.resubmitFanOut(ctx, a, spec)
	} else {
		h, err = r.resubmitElements(ctx, a, ranges, spec, family[0])
	}
	if err == nil {
		r.partial[spec.RetryRoot] = h.ID()
		if retries.Count(ranges) == all {
			r.recordRetry(id, h)
		}
	}
	return h, err
}

// resubmitFanOut submits the retry of a whole fan-out whose source has been retried. The retry has no items.
// When the source has finished, the master compares the new list with the old list.
func (c *repairCall) resubmitFanOut(ctx context.Context, a *Array, spec task.Spec) (h *Handle, err error) {
	if concurrencyLimit(spec) > 0 {
		err = c.checkNoOtherRun(ctx, spec)
	}
	if err == nil {
		spec.EachJobs, spec.EachMaxFails = spec.Array.Together, spec.Array.MaxFails
		h, err = c.resubmitSpec(ctx, a.Spec, workflow.WithArray(spec, nil), Elements{})
	}
	if err != nil {
		return nil, fmt.Errorf("retry %s: %w", a.ID(), err)
	}
	return h, nil
}

// prepare returns the spec for a retry of t, with updated dependencies.
func (r *retrier) prepare(ctx context.Context, t Task) (task.Spec, error) {
	spec, err := RetrySpec(t)
	if err == nil {
		err = r.steps.checkCurrent(ctx, t)
	}
	if err != nil {
		return spec, err
	}
	spec.After = slices.Clone(spec.After)
	for i, a := range spec.After {
		if as := r.partial[a.Task]; as != "" && cmp.Or(a.If, task.IfDone) != task.IfDone {
			spec.After[i].Task = as
		}
		mayChangeItems := t.Spec.StepOf == "" && !r.planned[t.ID].startsOver // A step needs a new run of its workflow for that.
		if a.Each == task.EachItem && mayChangeItems && r.retries[a.Task] != "" {
			spec = workflow.WithArray(spec, nil)
			spec.RetryFresh = true
		}
	}
	onlyCompletes := !r.repeats(t.ID) && t.State != string(task.StatusDone)
	if spec, err = r.withNewestInputs(ctx, spec, onlyCompletes); err != nil {
		return spec, err
	}
	return r.renewDependencies(ctx, r.change(t, spec), r.retries)
}

// renewDependencies replaces each dependency of a retry that was itself retried.
func (c *repairCall) renewDependencies(ctx context.Context, spec task.Spec, renewed map[task.ID]task.ID) (_ task.Spec, err error) {
	if len(spec.After) == 0 {
		return spec, nil
	}
	var unmet string
	if spec.After, unmet, err = c.renew(ctx, spec.After, renewed); err == nil && unmet != "" {
		err = fmt.Errorf("%s %w: %s", spec.RetryOf, ErrWouldSkip, unmet)
	}
	return spec, err
}

// change applies the gates of t and the request's changes to the retry of t, and records the gates in the plan.
func (r *retrier) change(t Task, spec task.Spec) task.Spec {
	l, skipped := r.planned[t.ID], t.State == string(task.StatusSkipped)
	if l.replacement != nil {
		spec = *l.replacement
	} else if task.CompareIDs(l.member.ID, t.ID) > 0 { // An array is derived from an earlier run.
		spec = l.member.settings.Apply(spec)
	}
	if skipped || !l.isSelected() || t.State == string(task.StatusCancelled) && !l.startsOver {
		spec = retries.KeepGates(spec, t.Spec, t.Submitted, time.Now())
	}
	spec.RetryFresh = spec.RetryFresh || l.hasNewInputs && spec.Array != nil
	l.decision.Held, l.decision.At = spec.Held, spec.At
	spec.Journal = l.decision.Journal(t.ID, &t.Spec)
	if l.startsOver || l.replacement != nil && !isSameCall(spec, t.Spec) {
		spec.Journal = ""
	}
	if !l.isSelected() && (skipped || l.decision.Repeats) {
		return spec
	}
	return r.how.Changes.Apply(spec)
}

// repeats reports whether the plan runs all of a task again, including the part that has succeeded.
func (r *retrier) repeats(id task.ID) bool {
	return r.planned[id].decision.Repeats || r.planned[id].startsOver
}

// submitBatch submits the new tasks of the given planned runs, or only reports them in a dry run.
func (r *retrier) submitBatch(ctx context.Context, ids []task.ID) error {
	defer r.children.flushReports(r.reports)
	tasks, err := r.client.SpecsByID(ctx, ids...)
	var refusals map[task.ID]error
	if err == nil {
		refusals, err = r.repairChildrenOf(ctx, ids, tasks)
	}
	for i := 0; i < len(ids) && err == nil; i++ {
		if t := tasks[ids[i]]; refusals[t.ID] != nil {
			r.report(t.ID, nil, refusals[t.ID])
		} else if t.ID != "" {
			err = cmp.Or(r.enqueue(ctx, t), r.checkCompared()) // The children of a step may have uploads.
		} else {
			r.report(ids[i], nil, fmt.Errorf("submit: %s: %w", ids[i], taskstore.ErrNoTask))
		}
	}
	if err != nil {
		return err
	}
	return r.flush(ctx)
}

// enqueue adds a retry of t to the pending batch. If t may depend on a task in the batch, the batch is
// submitted first, because t needs the new ID.
func (r *retrier) enqueue(ctx context.Context, t Task) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	mayBePending := func(a task.After) bool { return task.CompareIDs(a.Task, r.pending[0].RetryRoot) >= 0 }
	if len(r.pending) > 0 && (t.Spec.Workflow != nil || slices.ContainsFunc(t.Spec.After, mayBePending)) {
		if err := r.flush(ctx); err != nil {
			return err
		}
	}
	if err := r.checkChoices(ctx, t); isRefusal(err) {
		r.report(t.ID, nil, err)
		return nil
	} else if err != nil {
		return err
	}
	// A batch can neither carry an array's values nor check the rules against concurrent runs.
	needsOwnSubmit := t.Spec.Array != nil || t.Spec.Unique || t.Spec.KeyFor != 0 || t.Spec.Singleton || t.Spec.Schedule != ""
	switch l := r.planned[t.ID]; {
	case r.children.repaired[l.member.FamilyRoot()] != "": // It has preceded its parent.
		r.useRun(l, r.children.repaired[l.member.FamilyRoot()])
	case l.followsOtherRepair():
		r.leaveToOtherRepair(l, l.lastRetry)
	case t.Spec.Workflow != nil:
		r.submitUnlessRetried(ctx, l, func() (Rerun, error) { return r.repairWorkflow(ctx, l) })
	case r.how.DryRun:
		spec, refusal := RetrySpec(t)
		r.change(t, spec)
		r.submitted[t.ID] = refusal == nil
		r.report(t.ID, nil, refusal)
	case needsOwnSubmit || l.hasPresentFiles || len(r.planned) == 1:
		r.submitUnlessRetried(ctx, l, func() (Rerun, error) {
			h, err := r.resubmit(ctx, t)
			return l.rerun(h), err
		})
	default:
		spec, err := r.prepare(ctx, t)
		if err == nil {
			r.pending = append(r.pending, spec)
		} else if isRefusal(err) {
			r.report(t.ID, nil, err)
		} else {
			return err
		}
	}
	return nil
}

func (r *retrier) flush(ctx context.Context) error {
	specs := r.pending
	r.pending = nil
	return r.submitRetries(ctx, specs)
}
