package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/task"
)

// ErrSucceeded reports that there is nothing to resume.
var ErrSucceeded = errors.New("has succeeded, so there is nothing to resume")

// ResumeWorkflow submits a retry of a finished workflow. The retry reuses the steps that have
// succeeded, and has a new task for every other step. A new array has only the unsuccessful elements.
// The changes apply to the new steps, except those that were skipped. If the workflow has been resumed
// before, ResumeWorkflow continues from the newest run.
//
// The error wraps [ErrNotEnded] while any run is unfinished, [ErrSucceeded] if nothing is left to run,
// and [ErrNotAgain] if a step's spec or values are no longer stored.
func (c *Client) ResumeWorkflow(ctx context.Context, id task.ID, changes retries.Changes) (*Handle, error) {
	return c.rerunWorkflow(ctx, id, &rerun{c: c, changes: changes})
}

// RepeatWorkflow is like [Client.ResumeWorkflow], but runs all steps again, with the changes.
func (c *Client) RepeatWorkflow(ctx context.Context, id task.ID, changes retries.Changes) (*Handle, error) {
	return c.rerunWorkflow(ctx, id, &rerun{c: c, changes: changes, all: true})
}

// A rerun builds the plan for a new run of a workflow.
type rerun struct {
	c       *Client
	changes retries.Changes
	all     bool

	old    Task // the run whose steps are examined
	plan   []task.Step
	reused []task.ID
	index  map[task.ID]int     // maps the family root of each repeated step to its index in the plan
	roots  map[task.ID]task.ID // maps the steps and their dependencies to their family roots
	spread map[task.ID]bool    // the family roots of the steps that were arrays already
}

func (c *Client) rerunWorkflow(ctx context.Context, id task.ID, r *rerun) (*Handle, error) {
	ctx = caller.Inheriting(ctx)
	steps, err := r.findRun(ctx, id)
	if err == nil {
		err = r.build(ctx, steps)
	}
	if err != nil {
		return nil, err
	}
	spec := r.old.Spec.Again(r.old.ID)
	if len(spec.After) > 0 {
		if spec.After, err = r.renew(ctx, r.old.ID, spec.After); err != nil {
			return nil, err
		}
	}
	exclusive, err := c.checkOverlap(ctx, spec)
	if err != nil {
		return nil, err
	}
	// A unique key prevents two concurrent reruns.
	if spec.Key, spec.Unique = "mw:rerun:"+string(spec.RetryRoot), true; r.old.Spec.Unique {
		spec.Key = r.old.Spec.Key
	}
	var h *Handle
	if len(steps) == 0 { // the master never created the steps, so the spec still has the plan
		h, err = c.Submit(ctx, spec)
	} else {
		spec.Workflow = &task.Workflow{Params: spec.Workflow.Params, Plan: r.plan}
		h, _, err = c.SubmitWorkflow(ctx, spec, r.reused...)
	}
	switch {
	case err != nil:
		return nil, err
	case h.joined:
		return nil, conflictError(fmt.Sprintf("%s, another run of this workflow, has not ended", h.id))
	case exclusive:
		return h, c.recordRun(ctx, spec.Schedule, h.id)
	}
	return h, nil
}

// findRun sets r.old and returns its steps. A resume starts from the newest run that has steps, and a
// complete repetition from the oldest.
func (r *rerun) findRun(ctx context.Context, id task.ID) ([]Task, error) {
	t, _, err := r.c.Task(ctx, id)
	if err != nil {
		return nil, err
	}
	if t.Spec.Workflow == nil {
		return nil, fmt.Errorf("submit: %s: %w", id, ErrNoWorkflow)
	}
	family, err := r.c.Retries().Whole(ctx, retries.LinkOf(id, t.Spec))
	if err != nil {
		return nil, fmt.Errorf("submit: %s: %w", id, err)
	}
	if i := slices.IndexFunc(family, func(run retries.Run) bool { return run.Status == "" }); i >= 0 {
		return nil, r.c.unfinishedRunError(ctx, family[i].ID)
	}
	if !r.all {
		slices.Reverse(family)
	}
	for _, run := range family {
		if run.Status == task.StatusDone && !r.all {
			return nil, fmt.Errorf("%s %w", run.ID, ErrSucceeded)
		}
		steps, err := r.c.Steps(ctx, run.ID)
		if err == nil {
			r.old, _, err = r.c.Task(ctx, run.ID)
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

// unfinishedRunError explains why an unfinished run blocks a new run. A client that was killed can leave
// a run without steps, which would block new runs until it expires.
func (c *Client) unfinishedRunError(ctx context.Context, id task.ID) error {
	if steps, err := c.Steps(ctx, id); err == nil && len(steps) == 0 {
		return conflictError(fmt.Sprintf(`%s has not ended, and has no steps yet; if its submit was interrupted, run "mw cancel %s" first`, id, id.Short()))
	}
	return conflictError(fmt.Sprintf("%s has not ended", id))
}

// build sorts the steps into r.plan and r.reused.
func (r *rerun) build(ctx context.Context, steps []Task) error {
	if err := r.readRoots(ctx, steps); err != nil {
		return err
	}
	finished, done := make([]workflow.FinishedStep, len(steps)), make(map[task.ID]bool)
	for i, s := range steps {
		finished[i] = workflow.FinishedStep{ID: s.ID, Status: task.Status(s.State), Last: s.Last}
		done[s.ID] = s.State == string(task.StatusDone)
	}
	unneeded := workflow.Unneeded(finished, func(id task.ID) bool { return done[id] })
	// A step is newer than its dependencies, but a retry of a dependency need not be.
	steps = slices.Clone(steps)
	slices.SortStableFunc(steps, func(a, b Task) int { return task.CompareIDs(r.roots[a.ID], r.roots[b.ID]) })
	r.index, r.spread = make(map[task.ID]int), make(map[task.ID]bool)
	for _, s := range steps {
		if s.State == "" {
			return fmt.Errorf("%s %w: its step %s has been deleted", r.old.ID, ErrNotAgain, s.ID)
		}
		if !r.all && (done[s.ID] || unneeded[s.ID]) {
			r.reused = append(r.reused, s.ID)
		} else if err := r.add(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// readRoots fills in r.roots.
func (r *rerun) readRoots(ctx context.Context, steps []Task) error {
	r.roots = make(map[task.ID]task.ID, len(steps))
	for _, s := range steps {
		r.roots[s.ID] = retries.LinkOf(s.ID, s.Spec).FamilyRoot()
	}
	var others []task.ID
	for _, s := range steps {
		for _, a := range s.Spec.After {
			if r.roots[a.Task] == "" {
				r.roots[a.Task], others = a.Task, append(others, a.Task)
			}
		}
	}
	found, err := r.c.Specs(ctx, others)
	for _, t := range found {
		r.roots[t.ID] = retries.LinkOf(t.ID, t.Spec).FamilyRoot()
	}
	return err
}

// add adds a step to the plan, unless it has succeeded in a retry.
func (r *rerun) add(ctx context.Context, s Task) error {
	family, err := r.c.Retries().Family(ctx, s.ID, lookup.Everything)
	if err != nil {
		return fmt.Errorf("submit: %s: %w", s.ID, err)
	}
	o := family.Outcome()
	switch {
	case o.Status == "":
		return conflictError(fmt.Sprintf("%s has not ended", o.Decider))
	case o.Succeeded() && !r.all:
		r.reused = append(r.reused, o.Decider)
		return nil
	}
	step := task.Step{Name: cmp.Or(s.Spec.Step, s.Spec.Name, s.ID.Short())}
	if step.Spec, err = s.Repeat(); err != nil {
		return err
	}
	if step.Spec.RetryPartial = false; s.Spec.Unique && s.Spec.KeyFor == 0 {
		step.Spec.Key, step.Spec.Unique = s.Spec.Key, true
	}
	if r.all || o.Status != task.StatusSkipped {
		step.Spec = r.changes.Apply(step.Spec)
	}
	if err := r.linkDependencies(ctx, s, &step); err != nil {
		return err
	}
	if step.Spec.Array != nil {
		if err := r.chooseElements(ctx, s, &step, family); err != nil {
			return err
		}
	}
	root := r.roots[s.ID]
	r.index[root], r.spread[root], r.plan = len(r.plan), step.Spec.Array != nil, append(r.plan, step)
	return nil
}

// linkDependencies makes a new step depend on the new tasks of its dependencies.
func (r *rerun) linkDependencies(ctx context.Context, s Task, step *task.Step) (err error) {
	var existing, elementWise []task.After
	for _, a := range s.Spec.After {
		i, isRepeated := r.index[r.roots[a.Task]]
		switch {
		// The new array may lack elements that this step needs. The old array counts the new one as its retry.
		case a.Each == task.EachElement && (!isRepeated || !r.all && r.spread[r.roots[a.Task]]):
			elementWise = append(elementWise, a)
		case isRepeated:
			step.After = append(step.After, task.StepAfter{Step: i, If: a.If, Each: a.Each})
			if a.Each == task.EachItem {
				step.Spec = workflow.WithArray(step.Spec, nil)
			}
		default:
			existing = append(existing, a)
		}
	}
	if step.Spec.After = nil; len(existing) > 0 {
		step.Spec.After, err = r.renew(ctx, s.ID, existing)
	}
	step.Spec.After = append(step.Spec.After, elementWise...)
	return err
}

// renew updates the dependencies of a task on tasks that do not run again.
func (r *rerun) renew(ctx context.Context, of task.ID, after []task.After) ([]task.After, error) {
	renewed, unmet, err := r.c.Renew(ctx, after, make(map[task.ID]task.ID))
	if err != nil || unmet == "" {
		return renewed, err
	}
	if slices.ContainsFunc(after, func(a task.After) bool { return a.If == task.IfFailed }) && of != r.old.ID {
		return after, nil // the step handles a failure that has not happened, so it may be skipped
	}
	return nil, fmt.Errorf("%s %w: %s", of, ErrNotAgain, unmet)
}

// chooseElements stores the elements that must run again in a step that is an array.
func (r *rerun) chooseElements(ctx context.Context, s Task, step *task.Step, family lookup.Family) error {
	ranges := family.Outcome().Unsuccessful()
	if r.all {
		ranges = retries.Ranges(family[0].Elements, func(retries.Span) bool { return true })
	}
	a, err := r.c.Array(ctx, s.ID)
	if errors.Is(err, ErrNoTask) || err == nil && len(ranges) == 0 {
		return fmt.Errorf("%s %w: the history does not keep the elements of an array", s.ID, ErrNotAgain)
	}
	if err != nil {
		return err
	}
	shape, e, err := a.Again(ctx, ranges)
	step.Spec.Array, step.Values, step.Chosen = &shape, e.Values, workflow.Chosen(e.Chosen)
	return err
}
