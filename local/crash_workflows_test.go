package local_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/workflow"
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

// timeOutWorkflow runs a workflow with conditions and an allowed failure until its timeout starts the finally step.
func timeOutWorkflow(ctx context.Context, _ *scenario, c *submit.Client) error {
	afterFirst := []task.StepAfter{{Step: 0}}
	spec, err := workflow.Prepare(task.Spec{Key: "rules", Timeout: task.Duration(2 * time.Minute), Workflow: &task.Workflow{Plan: []task.Step{
		{Name: "optional", Spec: task.Spec{Handler: "take a second", Timeout: task.Duration(time.Millisecond), AllowFailure: true}},
		{Name: "yes", Spec: task.Spec{Name: "needed", Handler: "succeed", If: `"failed" in states`}, After: afterFirst},
		{Name: "no", Spec: task.Spec{Handler: "succeed", If: `"done" in states`}, After: afterFirst},
		{Name: "gate", Spec: task.Spec{Handler: "succeed", Held: true}},
		{Name: "clean", Spec: task.Spec{Name: "needed", Handler: "succeed", Finally: true, If: `steps.no.state == "skipped"`}},
	}}})
	if err != nil {
		return err
	}
	w, err := c.Submit(ctx, spec)
	if err != nil {
		return err
	}
	return errors.Join(expectStatus(ctx, w, task.StatusExpired), expectTasks(ctx, c, "needed", 2, task.StatusDone))
}

// alertBeforeApproval runs a workflow in which one step fails while another step is held. The hook must run once.
func alertBeforeApproval(ctx context.Context, _ *scenario, c *submit.Client) error {
	w, err := c.Submit(ctx, task.Spec{Key: "gated", OnFailure: &task.Spec{Name: "early alert", Handler: "succeed"}, Workflow: &task.Workflow{Plan: []task.Step{
		{Name: "slow", Spec: task.Spec{Handler: "take a second", Timeout: task.Duration(time.Millisecond)}},
		{Name: "gate", Spec: task.Spec{Handler: "succeed", Held: true}},
	}}})
	if err != nil {
		return err
	}
	time.Sleep(time.Minute)
	if err := expectTasks(ctx, c, "early alert", 1, task.StatusDone); err != nil {
		return err
	}
	steps, err := c.Steps(ctx, w.ID())
	if err != nil {
		return err
	}
	var refusal error
	gate := steps[slices.IndexFunc(steps, func(s submit.Task) bool { return s.Spec.Step == "gate" })]
	err = c.OpenGates(ctx, []task.ID{gate.ID}, func(_ task.ID, err error) { refusal = err })
	if err = errors.Join(err, refusal); err != nil && !errors.Is(err, submit.ErrFinal) {
		return err
	}
	return errors.Join(expectStatus(ctx, w, task.StatusFailed), expectTasks(ctx, c, "early alert", 1, task.StatusDone))
}

// resumeWorkflow resumes a workflow in which an array has timed out, with a longer timeout.
func resumeWorkflow(ctx context.Context, _ *scenario, c *submit.Client) error {
	slow := task.Spec{Handler: "take a second", Timeout: task.Duration(time.Millisecond), Array: &task.Array{Count: 1}}
	w, _, err := c.SubmitWorkflow(ctx, task.Spec{Key: "resumed", Workflow: &task.Workflow{Plan: []task.Step{
		{Name: "first", Spec: task.Spec{Name: "once", Handler: "succeed"}},
		{Name: "slow", Spec: slow, After: []task.StepAfter{{Step: 0}}},
		{Name: "last", Spec: task.Spec{Handler: "succeed", Array: slow.Array}, After: []task.StepAfter{{Step: 1, Each: task.EachElement}}},
	}}})
	if err == nil {
		err = expectStatus(ctx, w, task.StatusFailed)
	}
	for err == nil || errors.Is(err, submit.ErrNotEnded) {
		how := retries.PlanRequest{Changes: retries.Changes{Timeout: new(task.Duration(time.Hour))}}
		if _, _, err = c.Repairer().Workflow(ctx, w.ID(), how); errors.Is(err, submit.ErrSucceeded) {
			return expectTasks(ctx, c, "once", 1, task.StatusDone)
		}
		time.Sleep(5 * time.Second)
	}
	return err
}

// expectSteps checks that a workflow ends with the given status, and that exactly n tasks have the
// given name, each with the same status.
func expectSteps(ctx context.Context, c *submit.Client, w *submit.Handle, name string, n int, want task.Status) error {
	if err := expectStatus(ctx, w, want); err != nil {
		return err
	}
	return expectTasks(ctx, c, name, n, want)
}

func expectTasks(ctx context.Context, c *submit.Client, name string, n int, want task.Status) error {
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

// indexRetries submits two retries, so that the master creates and then updates the index.
func indexRetries(ctx context.Context, d *scenario, c *submit.Client) (err error) {
	original := task.Seq(0).TaskID()
	for i := 0; i < 2 && err == nil; i++ {
		var h *submit.Handle
		if h, err = c.Submit(ctx, task.Spec{Key: fmt.Sprint("retry ", i), Handler: "succeed", RetryOf: original}); err == nil {
			err = d.shell.AwaitExists(ctx, fmt.Sprint(task.RetriesPath, "/", original, "/", h.ID()))
		}
	}
	return err
}
