package submit

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// mergeOverlaps returns the targets of a retry such that each piece of work runs once. It also returns the
// selected tasks that each target stands for.
func (r *retrier) mergeOverlaps(ctx context.Context, ids []task.ID) (merged []task.ID, covers map[task.ID][]task.ID, err error) {
	selected, replaced, err := r.readCurrentWork(ctx, ids)
	if err != nil {
		return nil, nil, err
	}
	newest := make(map[task.ID]task.ID) // by family root; the runs of an array can have different elements
	for _, id := range slices.SortedFunc(maps.Keys(selected), task.CompareIDs) {
		if w := selected[id]; !w.isArray {
			newest[w.FamilyRoot()] = id
		}
	}
	if err := r.addStaleWorkflows(ctx, selected, newest); err != nil {
		return nil, nil, err
	}
	covers = make(map[task.ID][]task.ID)
	for _, id := range ids {
		target := cmp.Or(replaced[id], id)
		w := selected[target]
		if w.workflow.ID == "" && !r.matched { // Each mention of a single task asks for a copy.
			merged, covers[id] = append(merged, id), []task.ID{id}
			continue
		}
		if run := newest[w.workflow.FamilyRoot()]; run != "" {
			target = run
		} else if run := newest[w.FamilyRoot()]; run != "" && !w.isArray {
			target = run
		}
		if covers[target] == nil {
			merged = append(merged, target)
		}
		covers[target] = append(covers[target], id)
	}
	return merged, covers, nil
}

// readCurrentWork reads the selected tasks, with each replaced step exchanged for its replacement.
func (r *retrier) readCurrentWork(ctx context.Context, ids []task.ID) (selected map[task.ID]work, replaced map[task.ID]task.ID, err error) {
	if selected, err = r.readWork(ctx, ids); err != nil {
		return nil, nil, err
	}
	if replaced, err = r.steps.replacements(ctx, selected); err != nil || len(replaced) == 0 {
		return selected, nil, err
	}
	current := make([]task.ID, len(ids))
	for i, id := range ids {
		current[i] = cmp.Or(replaced[id], id)
	}
	selected, err = r.readWork(ctx, current)
	return selected, replaced, err
}

// addStaleWorkflows adds the workflows in which a selected step would receive an outdated result, or lack its
// setup, if it were retried alone. Those workflows are resumed instead.
func (r *retrier) addStaleWorkflows(ctx context.Context, selected map[task.ID]work, targets map[task.ID]task.ID) error {
	r.resumes, r.from = make(map[task.ID]bool), make(map[task.ID][]string)
	for _, w := range selected {
		if w.step != "" && w.state == task.StatusDone {
			r.from[w.workflow.ID] = append(r.from[w.workflow.ID], w.step)
		}
	}
	isStale := func(d retries.Decision) bool {
		w := selected[d.Task]
		return w.ID != "" && (d.NeedsSetup || d.StaleInput && w.state == task.StatusSkipped)
	}
	for _, w := range selected {
		id, root := w.workflow.ID, w.workflow.FamilyRoot()
		if _, checked := r.resumes[id]; checked || id == "" || targets[root] != "" {
			continue
		}
		preview, err := r.rerunWorkflow(ctx, id, retries.PlanRequest{DryRun: true, From: r.from[id]})
		isMoot := errors.Is(err, ErrSucceeded) || errors.Is(err, taskstore.ErrNoTask) || errors.Is(err, retries.ErrNoStep)
		if err != nil && !isRefusal(err) && !isMoot {
			return err
		}
		// The resume of a superseded run reports the refusal.
		r.resumes[id] = slices.ContainsFunc(preview.Plan, isStale) || errors.Is(err, errSuperseded)
		if r.resumes[id] {
			targets[root] = id
		}
	}
	return nil
}

// repeatWorkflow retries a workflow with all of its steps. If a filter matched the workflow, it is resumed.
func (r *retrier) repeatWorkflow(ctx context.Context, t Task) (*Handle, error) {
	resumes := r.resumes[t.ID] || r.matched && t.State != string(task.StatusDone)
	how := retries.PlanRequest{Changes: r.changes, All: !resumes}
	if r.resumes[t.ID] {
		how.From = r.from[t.ID]
	}
	if r.planned != nil {
		how.Renewed = maps.Clone(r.retries)
	}
	rerun, err := r.rerunWorkflow(ctx, t.ID, how)
	h := rerun.As
	if r.plans != nil {
		r.plans[t.ID] = rerun.Plan
	}
	if err == nil {
		r.recordRetry(t.ID, h)
	}
	if r.matched && errors.Is(err, ErrSucceeded) {
		err = nil
	}
	return h, err
}
