package submit

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// addDependents adds the lineages downstream of the selected unsuccessful work to byRun, by the ID of each run.
func (c *Repairer) addDependents(ctx context.Context, byRun map[task.ID]*lineage) error {
	var runs, workflows []task.ID
	for id, l := range byRun {
		if l.isRepaired {
			runs = append(runs, id, l.member.FamilyRoot())
		}
		if l.isRepaired && l.member.isWorkflow {
			workflows = append(workflows, id)
		}
	}
	byStep := make(map[task.ID]*lineage)
	for len(runs)+len(workflows) > 0 {
		for _, id := range workflows { // A task can depend on a single step.
			steps, err := c.client.Steps(ctx, id)
			if err != nil && !errors.Is(err, taskstore.ErrNoTask) {
				return err
			}
			for _, step := range steps {
				if isUnsuccessful(step) && !step.Spec.Tolerates(task.Status(step.State)) {
					runs, byStep[step.ID] = append(runs, step.ID), byRun[id]
				}
			}
		}
		downstream, err := c.client.downstream(ctx, runs)
		if err != nil {
			return err
		}
		runs, workflows = nil, addLineages(ctx, downstream, byRun, byStep)
	}
	return nil
}

// addLineages adds those downstream tasks, which are sorted newest first, that the lineages in byRun take along. The
// byStep map holds the workflow of each unsuccessful step. It returns the runs of workflows that it has added.
func addLineages(ctx context.Context, downstream []Task, byRun, byStep map[task.ID]*lineage) (workflows []task.ID) {
	for _, t := range slices.Backward(downstream) {
		if len(t.Spec.After) == 0 {
			continue
		}
		w, isSkipped := newWork(t), wasSkipped(t)
		l := byRun[w.FamilyRoot()]
		for _, a := range w.inputs {
			if input := cmp.Or(byRun[a.Task], byStep[a.Task]); l == nil && input != nil && input.takesAlong(ctx, a.Task, w, isSkipped) {
				l = newLineage(w)
				l.origin, l.isRepaired = input.origin, true
			}
		}
		if l == nil {
			continue
		}
		if w.isWorkflow && byRun[w.ID] == nil {
			workflows = append(workflows, w.ID)
		}
		byRun[w.ID], byRun[w.FamilyRoot()], l.after[w.ID] = l, l, w.inputs
		l.wasSkipped = l.wasSkipped || isSkipped && slices.ContainsFunc(w.inputs, needsSuccess)
	}
	return workflows
}

// takesAlong reports whether a repair of l includes a dependent of the given run. Work that was not skipped runs again
// only if it has l's owner, if it has seen a run that is being repaired, and if neither task is a workflow.
func (l *lineage) takesAlong(ctx context.Context, run task.ID, dependent *work, wasSkipped bool) bool {
	hasSameOwner := l.member.owner == dependent.owner
	switch {
	case !l.isRepaired:
		return false
	case wasSkipped:
		return hasSameOwner || !caller.From(ctx).Verified
	case l.isSelected() && task.CompareIDs(run, l.currentRuns()[0].ID) < 0:
		return false
	}
	return hasSameOwner && !l.member.isWorkflow && !dependent.isWorkflow
}

// inputsOf returns a task's dependencies, except those that only prevent concurrent runs.
func inputsOf(spec task.Spec) []task.After {
	if !spec.Singleton && spec.Schedule == "" && spec.Debounce == nil {
		return spec.After
	}
	return slices.DeleteFunc(slices.Clone(spec.After), func(a task.After) bool { return a.If == task.IfAny })
}

// wasSkipped reports whether a task or some of its elements may have been skipped.
func wasSkipped(t Task) bool {
	return t.State == string(task.StatusSkipped) || t.State == string(task.StatusFailed) && t.Spec.Source(task.EachElement) != ""
}
