package submit

import (
	"context"
	"slices"

	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/task"
)

// addDependents adds the lineages downstream of the selected unsuccessful work to byRun, by the ID of each run.
func (c *Repairer) addDependents(ctx context.Context, byRun map[task.ID]*lineage) error {
	var runs []task.ID
	for id, l := range byRun {
		if l.isRepaired {
			runs = append(runs, id, l.member.FamilyRoot())
		}
	}
	downstream, err := c.client.downstream(ctx, runs)
	if err != nil {
		return err
	}
	type candidate struct {
		*work
		skipped bool
	}
	var later []candidate
	for _, t := range downstream {
		if len(t.Spec.After) > 0 {
			later = append(later, candidate{newWork(t), wasSkipped(t)})
		}
	}
	for _, c := range slices.Backward(later) {
		l := byRun[c.FamilyRoot()]
		for _, a := range c.inputs {
			if input := byRun[a.Task]; l == nil && input != nil && input.takesAlong(ctx, a.Task, c.work, c.skipped) {
				l = newLineage(c.work)
				l.origin, l.isRepaired = input.origin, true
			}
		}
		if l != nil {
			byRun[c.ID], byRun[c.FamilyRoot()], l.after[c.ID] = l, l, c.inputs
			l.wasSkipped = l.wasSkipped || c.skipped && slices.ContainsFunc(c.inputs, needsSuccess)
		}
	}
	return nil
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
