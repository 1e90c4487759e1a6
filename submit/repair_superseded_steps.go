package submit

import (
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A stepResolver finds the tasks with which later runs of a workflow have replaced its steps. It caches the steps,
// so it must not outlive one request.
type stepResolver struct {
	c     *Repairer
	later map[task.ID]map[string]Task // by workflow and step name
}

func newStepResolver(c *Repairer) *stepResolver {
	return &stepResolver{c, make(map[task.ID]map[string]Task)}
}

// laterSteps returns the steps of the runs that follow a workflow. Each name has its task in the newest of those runs.
// A cancelled or skipped task does not count.
func (x *stepResolver) laterSteps(ctx context.Context, workflow task.ID) (map[string]Task, error) {
	if steps, ok := x.later[workflow]; ok {
		return steps, nil
	}
	family, err := x.c.families.Family(ctx, workflow, lookup.Everything)
	if err != nil && !errors.Is(err, taskstore.ErrNoTask) {
		return nil, err
	}
	byName := make(map[string]Task)
	for i := 1; i < len(family); i++ {
		steps, err := x.c.client.Steps(ctx, family[i].ID)
		if err != nil && !errors.Is(err, taskstore.ErrNoTask) {
			return nil, err
		}
		for _, t := range steps {
			if t.State != string(task.StatusCancelled) && t.State != string(task.StatusSkipped) {
				byName[t.Spec.Step] = t
			}
		}
	}
	x.later[workflow] = byName
	return byName, nil
}

// replacement returns the task with which a later run has repeated a whole step of a workflow, or the zero Task.
func (x *stepResolver) replacement(ctx context.Context, workflow task.ID, name, owner string) (Task, error) {
	steps, err := x.laterSteps(ctx, workflow)
	t, ok := steps[name]
	if !ok {
		return Task{}, err
	}
	id, err := x.c.fullRunOf(ctx, t)
	if err == nil {
		t, err = x.c.client.loadTask(ctx, id)
	}
	if errors.Is(err, taskstore.ErrNoTask) {
		return Task{}, nil
	}
	if err != nil || t.Spec.Owner != owner || task.CompareIDs(t.Spec.StepOf, workflow) <= 0 {
		return Task{}, err
	}
	return t, nil
}

// checkCurrent refuses the retry of a step if a later run of its workflow has changed the step's definition or data.
func (x *stepResolver) checkCurrent(ctx context.Context, step Task) error {
	spec := step.Spec
	if spec.StepOf == "" {
		return nil
	}
	if later, err := x.laterSteps(ctx, spec.StepOf); len(later) == 0 {
		return err
	}
	newer, err := x.replacement(ctx, spec.StepOf, spec.Step, spec.Owner)
	if err != nil {
		return err
	}
	refuse := func(run task.ID, what string) error {
		return fmt.Errorf("%s %w: %s, a later run of its workflow, has replaced %s; use the steps of that run", step.ID, ErrNotAgain, run, what)
	}
	if newer.ID != "" && !newer.SpecGone && workDigest(newer.Spec) != workDigest(spec) {
		return refuse(newer.Spec.StepOf, "the step "+spec.Step)
	}
	ids := make([]task.ID, len(spec.After))
	for i, a := range spec.After {
		ids[i] = a.Task
	}
	inputs, err := x.c.client.Specs(ctx, ids)
	if err != nil {
		return err
	}
	for _, input := range inputs {
		if input.State != string(task.StatusDone) || input.Spec.StepOf == "" {
			continue
		}
		newer, err := x.replacement(ctx, spec.StepOf, input.Spec.Step, spec.Owner)
		if err != nil {
			return err
		}
		if retries.LinkOf(newer.ID, newer.Spec).FamilyRoot() != retries.LinkOf(input.ID, input.Spec).FamilyRoot() {
			continue
		}
		differs, err := x.hasNewData(ctx, input.ID, newer, spec.Inputs != nil && spec.Inputs.Inherit)
		if err != nil {
			return err
		}
		if differs {
			return refuse(newer.Spec.StepOf, "the data of the step "+input.Spec.Step)
		}
	}
	return nil
}

// hasNewData reports whether the replacement of a successful step has other data, or may still produce other data.
func (x *stepResolver) hasNewData(ctx context.Context, old task.ID, newer Task, withFiles bool) (bool, error) {
	o, err := x.c.Outcome(ctx, newer.ID)
	if err != nil || o.Failed() {
		return false, err
	}
	if !o.IsArray && o.Decider != newer.ID {
		if newer, err = x.c.client.loadTask(ctx, o.Decider); err != nil {
			return false, err
		}
	}
	return x.c.dataDiffers(ctx, old, newer, withFiles)
}
