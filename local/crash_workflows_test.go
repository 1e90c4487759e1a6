package local_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// etl returns a workflow with a task, a fan-out over its result and an array that depends on both.
func etl(key string) task.Spec {
	return task.Spec{Key: key, Workflow: &task.Workflow{Plan: []task.Step{
		{Name: "extract", Spec: task.Spec{Name: key, Handler: "list"}},
		{Name: "transform", Spec: task.Spec{Name: key, Handler: "succeed"}, After: []task.StepAfter{{Step: 0, Each: task.EachItem}}},
		{Name: "load", Spec: task.Spec{Name: key, Handler: "succeed", Array: &task.Array{Count: 3}}, After: []task.StepAfter{{Step: 0}, {Step: 1}}, Chosen: [][2]int{{1, 1}}},
	}}}
}

func submitWorkflow(ctx context.Context, _ *scenario, c *submit.Client) error {
	w, _, err := c.SubmitWorkflow(ctx, etl("etl"))
	if err != nil {
		return err
	}
	return expectSteps(ctx, c, w, "etl", 3, task.StatusDone)
}

func submitPlan(ctx context.Context, _ *scenario, c *submit.Client) error {
	w, err := c.Submit(ctx, etl("plan"))
	if err != nil {
		return err
	}
	return expectSteps(ctx, c, w, "plan", 3, task.StatusDone)
}

func cancelWorkflow(ctx context.Context, _ *scenario, c *submit.Client) error {
	step := task.Spec{Name: "endless", Handler: "wait"}
	w, _, err := c.SubmitWorkflow(ctx, task.Spec{Key: "endless", Workflow: &task.Workflow{Plan: []task.Step{
		{Name: "first", Spec: step}, {Name: "cleanup", Spec: step, After: []task.StepAfter{{Step: 0, If: task.IfAny}}},
	}}})
	if err != nil {
		return err
	}
	time.Sleep(time.Second) // wait until the first step is assigned
	if err := w.Cancel(ctx); err != nil && !errors.Is(err, submit.ErrFinal) {
		return err
	}
	return expectSteps(ctx, c, w, "endless", 2, task.StatusCancelled)
}

// expectSteps checks that a workflow ends with the given status, and that exactly n tasks have the
// given name, each with the same status.
func expectSteps(ctx context.Context, c *submit.Client, w *submit.Handle, name string, n int, want task.Status) error {
	if err := expectStatus(ctx, w, want); err != nil {
		return err
	}
	for t, err := range c.All(ctx, submit.Query{Name: name}) {
		if n--; err != nil || t.State != string(want) {
			return errors.Join(err, fmt.Errorf("step %s is %s, want %s", t.Spec.Step, t.State, want))
		}
	}
	if n != 0 {
		return fmt.Errorf("the workflow has %d steps too many", -n)
	}
	return nil
}
