package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
)

// ErrSucceeded reports that there is nothing to resume. For a task that a filter or a listing has selected, it also
// reports that the task has been retried since, or that its parent has handled the failure.
var ErrSucceeded = errors.New("has succeeded, so there is nothing to resume")

// Workflow submits a new run of a finished workflow, and returns it with the plan. The run has a new task for each step
// that [retries.Plan] selects, and reuses the other steps. The handle is nil after a dry run.
//
// The error wraps [ErrNotEnded] while any run is unfinished, [ErrSucceeded] if nothing is left to run,
// and [ErrNotAgain] if a step's spec or values are not stored.
func (c *Repairer) Workflow(ctx context.Context, id task.ID, how retries.PlanRequest) (*Handle, []retries.Decision, error) {
	call := c.newCall(false)
	call.choices = newChoices(nil, how)
	rerun, err := call.rerunWorkflow(ctx, id, how)
	return rerun.As, rerun.Plan, err
}

// rerunWorkflow implements [Repairer.Workflow].
func (c *repairCall) rerunWorkflow(ctx context.Context, id task.ID, how retries.PlanRequest) (Rerun, error) {
	r, rerun := &workflowRepair{c: c.Repairer, call: c, PlanRequest: how}, Rerun{Of: id}
	if r.Renewed == nil {
		r.Renewed = make(map[task.ID]task.ID)
	}
	plan, err := r.decide(ctx, id)
	if err != nil {
		return rerun, err
	}
	spec, err := r.build(ctx, plan)
	if err != nil {
		return rerun, err
	}
	if len(r.steps) == 0 || spec.Held || !spec.At.IsZero() {
		whole := retries.Decision{Name: "the workflow", Task: id, Action: retries.ActionRun, Reason: r.old.State, Held: spec.Held, At: spec.At}
		plan = slices.Insert(plan, 0, whole)
	}
	ctx = caller.Inheriting(ctx)
	reusesData := false
	if spec.Schedule != "" {
		if reusesData, err = r.reusesData(ctx); err != nil {
			return rerun, err
		}
	}
	rerun.Plan, rerun.KeptParams = plan, r.keptParams
	guards, err := c.scheduleGuards(ctx, &spec, reusesData)
	if err == nil {
		err = r.repairChildren(ctx, spec)
	}
	if err != nil || r.DryRun {
		return rerun, err
	}
	rerun.As, err = c.resubmitWorkflow(ctx, r.old.Spec, spec, r.reused, len(r.steps) > 0, submitOptions{Guards: guards, StepKey: r.key})
	return rerun, err
}

// A workflowRepair reads a finished workflow, passes it to the planner, and submits the new run.
type workflowRepair struct {
	retries.PlanRequest
	c    *Repairer
	call *repairCall

	old     Task   // the run whose steps are examined
	dropped []Task // the steps that a corrected workflow lacks
	steps   []*repairStep
	reused  []task.ID
	key     seal.Key // set if a corrected workflow needs new seals

	wasPaused bool // "mw hold" of the workflow was in effect when a step ended

	// These fields apply to a run of a schedule; see [workflowRepair.compareWithSchedule].
	present            presentDefinition
	digest             string // the digest of the schedule's definition or the unique plan on which the new run is based, if known
	hasChangedSchedule bool
	keptParams         []string
}

// decide returns one decision for each of r.steps, followed by the dropped steps.
func (r *workflowRepair) decide(ctx context.Context, id task.ID) (plan []retries.Decision, err error) {
	tasks, err := r.findRun(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := r.readSteps(ctx, tasks); err != nil {
		return nil, err
	}
	if err := r.compareWithSchedule(ctx); err != nil {
		return nil, err
	}
	if r.hasChangedSchedule && r.File == nil && !r.call.original {
		return nil, r.present.refuseChange()
	}
	ran := r.steps
	var dropped []retries.Decision
	if r.File == nil {
		if err := r.compareUploads(ctx); err != nil {
			return nil, err
		}
	} else {
		if err := cmp.Or(r.File.Validate(), r.authorizeFile(ctx), r.checkSecrets()); err != nil {
			return nil, err
		}
		if r.Current {
			r.keepOwnParams()
		}
		r.keepParams()
		if dropped, err = r.applyFile(ctx); err != nil {
			return nil, err
		}
		r.markUndone()
	}
	if err := r.forceRequested(); err != nil {
		return nil, err
	}
	if err := r.readRepetitions(ctx); err != nil {
		return nil, err
	}
	nodes := r.nodes()
	plan = retries.Plan(nodes)
	r.markUnrequested(plan)
	if r.old.State == string(task.StatusDone) && !slices.ContainsFunc(plan, retries.Decision.Runs) {
		return nil, fmt.Errorf("%s %w", r.old.ID, ErrSucceeded)
	}
	return append(plan, dropped...), r.checkReuse(ctx, ran, retries.Reuses(nodes, plan))
}

// forceRequested marks the steps that the request names.
func (r *workflowRepair) forceRequested() error {
	var names []string
	for _, s := range r.steps {
		if names = append(names, s.node.Name); r.FromStart || slices.Contains(r.From, s.node.Name) {
			s.node.Forced = retries.Requested
		}
	}
	for _, step := range r.old.Spec.Workflow.Plan {
		if len(r.steps) == 0 { // the master never created the steps
			names = append(names, step.Name)
		}
	}
	for _, name := range r.From {
		if !slices.Contains(names, name) {
			return fmt.Errorf("%s %w %.60q; its steps are %.300s", r.old.ID, retries.ErrNoStep, name, strings.Join(names, ", "))
		}
	}
	return nil
}

// build returns the spec of the new run, and adds the gates to the plan.
func (r *workflowRepair) build(ctx context.Context, plan []retries.Decision) (spec task.Spec, err error) {
	var steps []task.Step
	for i, s := range r.steps {
		if s.action, s.index = plan[i].Action, len(steps); s.action == retries.ActionReuse {
			mayBeInput := func(o *repairStep) bool {
				return o.action != retries.ActionReuse && !o.old.Ended.After(s.old.Last.Started)
			}
			if s.old.SpecGone && slices.ContainsFunc(r.steps[:i], mayBeInput) {
				return spec, fmt.Errorf("%s %w: the history has not kept the dependencies of its step %s; resume it with --file", r.old.ID, ErrNotAgain, s.node.Name)
			}
			r.reused = append(r.reused, s.reusedAs())
			continue
		}
		step, err := r.newStep(ctx, s)
		if err == nil {
			step.Spec.Journal, err = r.journalOf(ctx, s, plan[i])
		}
		if err != nil {
			return spec, err
		}
		s.restores = plan[i].Restores && step.Spec.Version >= 2
		step.Spec.Restores = s.restores
		hasNewInput := !r.FromStart && (plan[i].Repeats || s.node.Forced != "")
		step.Spec.RetryFresh = s.old.ID != "" && s.action == retries.ActionRun && (step.Spec.AwaitsItems() || hasNewInput && (step.Spec.Array != nil || s.old.Spec.Array != nil))
		steps, plan[i].Held, plan[i].At = append(steps, step), step.Spec.Held, step.Spec.At
	}
	places, err := r.c.placesOf(ctx, r.dropped)
	if err != nil {
		return spec, err
	}
	if _, err = retries.TakePlaces(steps, places); err == nil {
		err = retries.CheckOrder(steps)
	}
	if err != nil {
		return spec, fmt.Errorf("%s %w: %w", r.old.ID, ErrNotAgain, err)
	}
	if spec = r.old.Spec.Again(r.old.ID); r.Current {
		spec = r.present.asRetry()
	}
	if !r.FromStart {
		spec = retries.KeepGates(spec, r.old.Spec, r.old.Submitted, time.Now())
	}
	spec.Held = spec.Held || r.wasPaused
	if r.File != nil {
		spec = r.correctWorkflow(ctx, spec)
	}
	if r.hasOwnParams() {
		spec = workflow.WithOwnParams(spec)
	}
	if limit := r.Changes.Timeout; limit != nil && spec.WorkflowTimeout != 0 && (*limit == 0 || *limit > spec.WorkflowTimeout) {
		spec.WorkflowTimeout = *limit
	}
	if r.old.Spec.Unique && r.old.Spec.Schedule == "" && !r.Current {
		if r.digest, err = r.uniqueDigest(); err != nil {
			return spec, err
		}
	}
	if len(r.steps) > 0 { // otherwise the master never created the steps, so the spec still has the plan
		spec.Workflow = &task.Workflow{Params: spec.Workflow.Params, Plan: steps, Digest: r.digest}
	}
	if len(spec.After) > 0 {
		spec.After, err = r.renew(ctx, r.old.ID, spec.After)
	}
	return spec, err
}

// uniqueDigest returns the digest of the whole plan for which the new run holds its unique key.
func (r *workflowRepair) uniqueDigest() (string, error) {
	if r.File == nil {
		return r.old.Spec.Workflow.Digest, nil
	}
	untraced, _ := withoutStepTraces(*r.File)
	return digestPlan(untraced.Workflow.Plan)
}

// reusesData reports whether the new run may keep a result, or inherit files, from a step that it reuses.
func (r *workflowRepair) reusesData(ctx context.Context) (bool, error) {
	var arrays []task.ID
	for _, s := range r.steps {
		last := s.old.Last
		switch {
		case s.action != retries.ActionReuse:
			if s.inheritsFiles() && len(r.reused) > 0 {
				return true, nil
			}
		case s.reusedAs() != s.old.ID, retries.Earlier(s.old.ID, s.old.Spec) != "": // Another task holds the data.
			return true, nil
		case s.old.Spec.Array != nil:
			arrays = append(arrays, s.old.ID)
		case len(last.Result) > 0, last.ResultBytes > 0:
			return true, nil
		case s.old.State == string(task.StatusDone) && last.Outcome == "": // The attempt's record is gone.
			return true, nil
		}
	}
	if len(arrays) == 0 {
		return false, nil
	}
	return r.c.mayHaveResults(ctx, arrays...)
}

// findRun sets r.old and returns its steps. A resume starts from the newest run that has steps, and a
// complete repetition from the given run.
func (r *workflowRepair) findRun(ctx context.Context, id task.ID) ([]Task, error) {
	t, err := r.c.client.loadTask(ctx, id)
	if err != nil {
		return nil, err
	}
	if t.Spec.Workflow == nil {
		return nil, fmt.Errorf("submit: %s: %w", id, ErrNoWorkflow)
	}
	family, err := r.c.settledWhole(ctx, retries.LinkOf(id, t.Spec), r.DryRun)
	if err != nil {
		return nil, fmt.Errorf("submit: %s: %w", id, err)
	}
	if i := slices.IndexFunc(family, func(run retries.Run) bool { return run.Status == "" }); i >= 0 {
		return nil, r.c.unfinishedRunError(ctx, family[i].ID)
	}
	if root := family[0].FamilyRoot(); r.call.lastPlanned[root] == "" {
		r.call.lastPlanned[root] = family[len(family)-1].ID
	}
	if slices.Reverse(family); r.FromStart {
		family = slices.Insert(family, 0, retries.Run{Link: retries.Link{ID: id}})
	}
	for _, run := range family {
		if run.Status == task.StatusDone && !r.FromStart && len(r.From) == 0 && r.File == nil && !r.Current {
			return nil, fmt.Errorf("%s %w", run.ID, ErrSucceeded)
		}
		steps, err := r.c.client.Steps(ctx, run.ID)
		if err == nil {
			r.old, err = r.c.client.loadTask(ctx, run.ID)
		}
		switch unknown := r.old.Spec.Unknown(task.Words()); {
		case err != nil:
			return nil, err
		case r.old.SpecGone:
			return nil, fmt.Errorf("%s %w: the history has not kept its settings; submit its file again", run.ID, ErrNotAgain)
		case len(unknown) > 0:
			return nil, fmt.Errorf("%s %w: %s", run.ID, ErrNotAgain, task.UnknownText("this mw", unknown))
		case len(steps)+len(r.old.Spec.Workflow.Plan) > 0:
			return steps, nil
		}
	}
	return nil, fmt.Errorf("%s %w: its steps were never submitted or are no longer stored; submit its file again", id, ErrNotAgain)
}

// unfinishedRunError explains why an unfinished run blocks a new run.
func (c *Repairer) unfinishedRunError(ctx context.Context, id task.ID) error {
	steps, err := c.client.Steps(ctx, id)
	if err == nil && len(steps) == 0 {
		return conflictError(fmt.Sprintf(`%s has not ended, and has no steps yet; if its submit was interrupted, run "mw cancel %s" first`, id, id.Short()))
	}
	return conflictError(fmt.Sprintf(`%s has not ended; wait for it, or run "mw cancel %s" first`, id, id.Short()))
}
