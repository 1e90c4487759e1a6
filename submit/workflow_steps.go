package submit

import (
	"cmp"
	"context"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// Steps returns the steps of a workflow with their last attempts, oldest first. A step that has been
// deleted has only an ID. The list is empty if the steps have not all been created. The error wraps
// [ErrNoWorkflow] if the task is not a workflow.
func (c *Client) Steps(ctx context.Context, id task.ID) (steps []Task, err error) {
	return fetch(ctx, c, string(id), func(s *coordinator.Session) ([]Task, error) {
		m, err := readManifest(ctx, s, id)
		if err != nil {
			return nil, err
		}
		return c.loadSteps(ctx, s, m.IDs())
	})
}

// loadSteps is like [locateTasks], but a task that is gone keeps its place, with only its ID.
func (c *Client) loadSteps(ctx context.Context, s *coordinator.Session, ids []task.ID) ([]Task, error) {
	found, err := locateTasks(ctx, s, c.master, ids)
	steps := make([]Task, len(ids))
	for i, id := range ids {
		if steps[i].ID = id; len(found) > 0 && found[0].ID == id {
			steps[i], found = found[0], found[1:]
		}
	}
	return steps, err
}

// A StepSelection holds some of a workflow's steps.
type StepSelection struct {
	Steps []Task // oldest first
	Total int    // the number of all steps

	OmittedWarnings int // the number of other steps that have a warning; only [Client.NotableSteps] counts them
}

// StepsNamed is like [Client.Steps], for the steps with one name. There is at most one such step, unless the workflow
// has reused a task from elsewhere. A task that was not submitted as a step has its display name.
func (c *Client) StepsNamed(ctx context.Context, id task.ID, name string) (StepSelection, error) {
	return fetch(ctx, c, string(id), func(s *coordinator.Session) (StepSelection, error) {
		m, err := readManifest(ctx, s, id)
		if err != nil {
			return StepSelection{}, err
		}
		candidates, err := readSpecs(ctx, s, m.Candidates(name), nil)
		if err != nil {
			return StepSelection{}, err
		}
		var ids []task.ID
		for _, t := range candidates {
			if cmp.Or(t.Spec.Step, t.Spec.Name) == name {
				ids = append(ids, t.ID)
			}
		}
		steps, err := locateTasks(ctx, s, c.master, ids)
		return StepSelection{Steps: steps, Total: m.Len()}, err
	})
}

// NotableSteps is like [Client.Steps], for an overview. It selects up to n steps, and prefers failures that have not been
// retried, then assigned steps, and then waiting steps. It adds the first n steps that have a warning.
func (c *Client) NotableSteps(ctx context.Context, id task.ID, n int) (StepSelection, error) {
	return fetch(ctx, c, string(id), func(s *coordinator.Session) (StepSelection, error) {
		t, err := taskstore.Load(ctx, s, id, withLast)
		if err != nil {
			return StepSelection{}, err
		}
		if final := t.Last().Steps; len(final) > 0 { // This copy has the outcomes of the steps.
			t.Manifest = final
		}
		m, err := manifestOf(t)
		if err != nil {
			return StepSelection{}, err
		}
		ids, omitted := m.IDs(), 0
		if len(ids) > n {
			if ids, omitted, err = c.selectNotable(ctx, s, m, n); err != nil {
				return StepSelection{}, err
			}
		}
		steps, err := c.loadSteps(ctx, s, ids)
		return StepSelection{steps, m.Len(), omitted}, err
	})
}

// selectNotable returns the IDs of [Client.NotableSteps], and the number of omitted steps that have a warning.
func (c *Client) selectNotable(ctx context.Context, s *coordinator.Session, m workflow.Manifest, n int) (ids []task.ID, omitted int, err error) {
	if m, err = taskstore.SurveySteps(ctx, s, m); err != nil {
		return nil, 0, err
	}
	failed, err := c.unretried(ctx, s, workflow.IDsOf(m.Failed), n)
	if err != nil {
		return nil, 0, err
	}
	open := workflow.IDsOf(m.Open)
	assignments, err := taskstore.Locate(ctx, s, c.master.holders, open)
	if err != nil {
		return nil, 0, err
	}
	assigned := slices.DeleteFunc(slices.Clone(open), func(id task.ID) bool { return assignments[id].Instance == "" })
	isSelected := make(map[task.ID]bool)
	add := func(id task.ID) {
		if !isSelected[id] {
			isSelected[id], ids = true, append(ids, id)
		}
	}
	for _, id := range slices.Concat(failed, assigned, open, m.IDs()) {
		if len(ids) == n {
			break
		}
		add(id)
	}
	for i, id := range workflow.IDsOf(m.Warned) {
		if i < n {
			add(id)
		} else if !isSelected[id] {
			omitted++
		}
	}
	slices.SortFunc(ids, task.CompareIDs)
	return ids, omitted, nil
}

// unretried returns the failed steps that exist and have not been retried. It stops reading when it has n of them.
func (c *Client) unretried(ctx context.Context, s *coordinator.Session, failed []task.ID, n int) (ids []task.ID, _ error) {
	for batch := range slices.Chunk(failed, n) {
		steps, err := readSpecs(ctx, s, batch, nil)
		if err == nil {
			err = c.Repairer().MarkRetried(ctx, steps)
		}
		if err != nil {
			return nil, err
		}
		for _, t := range steps {
			if !t.Retried() {
				ids = append(ids, t.ID)
			}
		}
		if len(ids) >= n {
			break
		}
	}
	return ids, nil
}
