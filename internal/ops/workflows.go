package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A WorkflowRef refers to a submitted workflow and its steps.
type WorkflowRef struct {
	Ref         // The ID is empty if the key matched a workflow of release 1.0.0, which has only steps.
	Steps []Ref `json:"steps"` // In the order of the plan. It is empty if a unique key matched a workflow.
}

// SubmitWorkflow creates a workflow and its steps atomically. See [submit.Client.SubmitWorkflow].
func (d Direct) SubmitWorkflow(ctx context.Context, spec task.Spec) (WorkflowRef, error) {
	w, steps, err := d.client.SubmitWorkflow(ctx, spec)
	return WorkflowRef{NewRef(w), views(steps, NewRef)}, err
}

// A Step is the view of a task that belongs to a workflow.
type Step struct {
	Name string `json:"name"` // The step's name within the workflow.
	Task Task   `json:"task"` // The task that runs the step.

	// Reused is true if the task is older than the workflow, as after a resume.
	Reused bool `json:"reused,omitempty"`

	// ReusedElements is the number of further elements that succeeded in earlier runs of a resumed array.
	ReusedElements int `json:"reused_elements,omitempty"`

	// Took is the run time of the last or current attempt. For an array, it is the time since the
	// array's last dependency finished.
	Took task.Duration `json:"took,omitzero"`
}

// StateDeleted is the state of a [Step] whose task has been removed or has left the history.
const StateDeleted = "deleted"

// maxTimedSteps limits the running steps whose start times are read.
const maxTimedSteps = 100

// NotableSteps is the number of steps in the overview of a workflow.
const NotableSteps = 100

// A StepQuery selects steps of a workflow. The zero value selects all steps.
type StepQuery struct {
	Name    string `query:"name" doc:"Return only the step with this name."`
	Notable bool   `query:"notable" doc:"Return only 100 steps, preferring failed, running and waiting steps, and the first 100 steps with a warning."`
}

// A StepList holds the selected steps of a workflow.
type StepList struct {
	Steps []Step `json:"steps"` // The steps, each after its dependencies.
	Total int    `json:"total"` // The number of the workflow's steps, including those that were not selected.

	OmittedWarnings int `json:"omitted_warnings,omitempty"` // With "notable", the number of other steps that have a warning.
}

// Steps returns a workflow's steps, each after its dependencies. See [submit.Client.Steps].
func (d Direct) Steps(ctx context.Context, id task.ID) ([]Step, error) {
	list, err := d.FindSteps(ctx, id, StepQuery{})
	return list.Steps, err
}

// FindSteps is like [Direct.Steps], but reads only the selected steps.
func (d Direct) FindSteps(ctx context.Context, id task.ID, q StepQuery) (_ StepList, err error) {
	var found submit.StepSelection
	switch {
	case q.Name != "" && q.Notable:
		err = InvalidError(`use either "name" or "notable"`)
	case q.Name != "":
		found, err = d.client.StepsNamed(ctx, id, q.Name)
	case q.Notable:
		found, err = d.client.NotableSteps(ctx, id, NotableSteps)
	default:
		found.Steps, err = d.client.Steps(ctx, id)
		found.Total = len(found.Steps)
	}
	if err == nil {
		err = d.client.Repairer().MarkRetried(ctx, found.Steps)
	}
	if err != nil {
		return StepList{}, err
	}
	return StepList{d.newSteps(ctx, id, found.Steps), found.Total, found.OmittedWarnings}, nil
}

// newSteps returns the views of the steps of the workflow with the given ID.
func (d Direct) newSteps(ctx context.Context, id task.ID, tasks []submit.Task) []Step {
	now, timed := time.Now(), 0
	ended := make(map[task.ID]time.Time, len(tasks))
	steps := make([]Step, len(tasks))
	for i, t := range newTasks(tasks, now) {
		s := Step{Name: cmp.Or(t.Spec.Step, t.Spec.Name), Task: t, Reused: task.CompareIDs(t.ID, id) < 0}
		ended[t.ID], s.ReusedElements = t.Ended, d.reusedElements(ctx, t)
		var began time.Time
		switch end := cmp.Or(t.Ended, now); {
		case t.State == "":
			s.Task.State, s.Task.Phase, s.Task.Label, s.Task.Group = StateDeleted, StateDeleted, StateDeleted, GroupClosed
			s.Task.DisplayState = StateDeleted
		case t.Spec.Array != nil && (t.Running || len(t.Last.Elements) > 0):
			began = t.Submitted
			for _, a := range t.Spec.After {
				if at := ended[a.Task]; at.After(began) && a.Each != task.EachElement {
					began = at
				}
			}
			s.Took = task.Duration(end.Sub(began))
		case t.Running && timed < maxTimedSteps:
			timed++
			if c, err := d.client.Handle(t.ID).Current(ctx); err == nil && !c.Assigned.IsZero() {
				s.Took = task.Duration(max(0, now.Sub(c.Assigned)))
			}
		case !t.Running && !t.Last.Started.IsZero() && !t.Last.Ended.IsZero():
			s.Took = task.Duration(t.Last.Ended.Sub(t.Last.Started))
		}
		s.Task.Last.Stdout, s.Task.Last.Stderr, s.Task.Last.Result = nil, failureTail(t.Last), nil // They can add up to hundreds of megabytes.
		steps[i] = s
	}
	return steps
}

// FindStep returns the task of the step with the given name.
func FindStep(ctx context.Context, q Workflows, id task.ID, name string) (task.ID, error) {
	list, err := q.FindSteps(ctx, id, StepQuery{Name: name})
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(list.Steps, func(s Step) bool { return s.Name == name && name != "" })
	if i < 0 {
		return "", fmt.Errorf("%s has no step %.60q: %w", id, name, submit.ErrNoTask)
	}
	return list.Steps[i].Task.ID, nil
}

// GraphOf returns the graph of a workflow's steps. A dependency on an earlier run of a step counts as
// a dependency on that step.
func GraphOf(steps []Step) (g workflow.Graph) {
	index := make(map[task.ID]int, len(steps))
	for i, s := range steps {
		g.Nodes = append(g.Nodes, workflow.Node{Name: cmp.Or(s.Name, s.Task.ID.Short()), State: s.Task.Phase})
		index[s.Task.ID], index[s.Task.Spec.RetryOf], index[s.Task.Spec.RetryRoot] = i, i, i
	}
	for i, s := range steps {
		for _, a := range s.Task.Spec.After {
			if from, ok := index[a.Task]; ok {
				g.Edges = append(g.Edges, workflow.Edge{From: from, To: i, If: a.If, Each: a.Each})
			}
		}
	}
	return g
}

// removeSteps removes the steps of the finished workflows among ids, and returns the first error.
func (d Direct) removeSteps(ctx context.Context, ids []task.ID) (hadSteps bool, _ error) {
	tasks, err := d.Specs(ctx, ids)
	var targets []task.ID
	for _, t := range tasks {
		if t.Spec.Workflow == nil || t.Ended.IsZero() || err != nil {
			continue
		}
		var steps []submit.Task
		steps, err = d.client.Steps(ctx, t.ID)
		for _, s := range steps {
			if s.Spec.StepOf == t.ID && !s.Ended.IsZero() {
				targets = append(targets, s.ID)
			}
		}
	}
	if err != nil || len(targets) == 0 {
		return false, err
	}
	var failed error
	err = d.Control(ctx, Remove, Targets{IDs: targets, Matched: true}, func(_ task.ID, err error) { failed = cmp.Or(failed, err) })
	return true, errors.Join(err, failed)
}

// withoutPlan removes a workflow's plan from a spec that is displayed. The plan can be large, and it
// holds the environment variables of all steps.
func withoutPlan(spec task.Spec) task.Spec {
	if w := spec.Workflow; w != nil {
		spec.Workflow = &task.Workflow{Params: w.Params}
	}
	return spec
}
