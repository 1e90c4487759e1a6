package integration

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/task"
)

func twoSteps() task.Spec {
	step := task.Spec{Handler: "step"}
	return task.Spec{Workflow: &task.Workflow{Plan: []task.Step{{Name: "a", Spec: step}, {Name: "b", Spec: step}}}}
}

// finishAll ends the running attempts, and those that start as a result, with err.
func (c *steppedCluster) finishAll(err error) {
	for range 5 {
		c.settle()
		c.finishAttempts(err)
	}
}

func TestScheduleShowsTheNewestRun(t *testing.T) {
	for kind, spec := range map[string]task.Spec{"task": {Handler: "step"}, "array": {Handler: "step", Array: &task.Array{Count: 2}}, "workflow": twoSteps()} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, ctx := startSteppedCluster(t), t.Context()
				check := func(id task.ID, state task.Status) {
					t.Helper()
					for _, s := range append(must(c.queue.Schedules(ctx)), must(c.queue.Schedule(ctx, "nightly"))) {
						if s.Task.ID != id || s.Task.State != string(state) {
							t.Errorf("the schedule shows %s as %s, want %s as %s", s.Task.ID, s.Task.State, id, state)
						}
					}
				}
				must(c.queue.PutSchedule(ctx, "nightly", task.Schedule{Cron: "@yearly", Spec: task.Inline(spec.WithRequires().Encode())}))
				first := must(c.queue.RunSchedule(ctx, "nightly", nil)).ID
				c.finishAll(errors.New("broken"))
				check(first, task.StatusFailed)
				second := must(ops.ResumeOne(ctx, c.queue, first)).ID
				c.finishAll(nil)
				check(second, task.StatusDone)
				if spec.Workflow == nil {
					return
				}
				var third task.ID
				if err := c.queue.Repair(ctx, []task.ID{first}, retries.PlanRequest{From: []string{"b"}}, func(r ops.Rerun, _ error) { third = r.As.ID }); err != nil {
					t.Fatal(err)
				}
				c.finishAll(errors.New("broken"))
				check(third, task.StatusFailed)
				if got := must(c.queue.Describe(ctx, second, ops.Lookups{Retry: true})).RetriedAs; got != third {
					t.Errorf("the successful run was retried as %q, want %s", got, third)
				}
			})
		})
	}
}

func TestStepsShowTheirRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := startSteppedCluster(t), t.Context()
		spec := twoSteps()
		spec.Workflow.Plan[1].Spec.Held = true // A failed step runs alone only in an unfinished workflow.
		w := must(c.queue.SubmitWorkflow(ctx, spec))
		c.finishAll(errors.New("broken"))
		retry := must(ops.RetryOne(ctx, c.queue, w.Steps[0].ID))
		c.finishAll(nil)
		c.control(ops.Release, w.Steps[1].ID)
		c.finishAll(errors.New("broken"))
		must(ops.ResumeOne(ctx, c.queue, w.ID))
		steps := must(c.queue.Steps(ctx, w.ID))
		if a := steps[0].Task; a.RetriedAs != retry.ID || a.Group != ops.GroupRetried {
			t.Errorf("the retried step is %s and was retried as %q, want %s", a.Group, a.RetriedAs, retry.ID)
		}
		if b := steps[1].Task; b.Group != ops.GroupFailed {
			t.Errorf("the step that failed the first run is %s, want failed", b.Group)
		}
	})
}
