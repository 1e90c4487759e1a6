package local_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/record/orderkey"
	"github.com/mwqueue/mw/internal/sys/ctxtime"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// The runs are not part of the scenario of [TestLongCrashAtEveryWrite], which would repeat them for every other write.
func TestLongCrashWhileMarkingOrderedSteps(t *testing.T) {
	second := task.Duration(time.Second)
	failing, held := task.Spec{Handler: "try twice"}, task.Spec{Handler: "succeed", Held: true}
	for name, tt := range map[string]struct {
		run, extract task.Spec
		mark         string
		want         task.Status
	}{
		"failure": {task.Spec{}, failing, orderkey.SkippedName, task.StatusFailed},
		"timeout": {task.Spec{WorkflowTimeout: second}, held, orderkey.TimeoutName, task.StatusExpired},
		"expiry":  {task.Spec{Held: true, Expire: second}, held, orderkey.TimeoutName, task.StatusExpired},
	} {
		for j := range 4 {
			f := fault{"master: create /tasks/*/" + tt.mark, j&1 != 0, j&2 != 0}
			t.Run(fmt.Sprint(name, " ", f), func(t *testing.T) {
				step := func(ctx context.Context, d *scenario, c *submit.Client) error {
					run := tt.run
					run.ScheduledAt = time.Now()
					run.Workflow = &task.Workflow{Plan: []task.Step{
						{Name: "extract", Spec: tt.extract},
						{Name: "load", Spec: task.Spec{Handler: "succeed", OrderKey: "k"}, After: []task.StepAfter{{Step: 0}}},
					}}
					return blockOrderKey(ctx, d, c, run, tt.want)
				}
				runSteps(t, []scenarioStep{{"a scheduled step blocks its order key", step}}, []fault{f})
			})
		}
	}
}

// blockOrderKey submits a scheduled run whose last step never starts. A later task with that step's order key must
// wait for the step's retry.
func blockOrderKey(ctx context.Context, d *scenario, c *submit.Client, run task.Spec, want task.Status) error {
	w, err := c.Submit(ctx, run)
	if err != nil {
		return err
	}
	if err := expectStatus(ctx, w, want); err != nil {
		return err
	}
	steps, err := c.Steps(ctx, w.ID())
	if err != nil || len(steps) != 2 {
		return fmt.Errorf("the run has %d steps, want 2; error: %v", len(steps), err)
	}
	ordered := task.Spec{Handler: "succeed", OrderKey: "k"}
	next, err := c.Submit(ctx, ordered)
	if err != nil {
		return err
	}
	if err := ctxtime.Sleep(ctx, virtualTimeout); err != nil {
		return err
	}
	if _, hasRun, err := d.shell.Exists(ctx, task.StatusPath(next.ID())); err != nil || hasRun {
		return fmt.Errorf("the later task has overtaken the step: %v; error: %v", hasRun, err)
	}
	if err := submitAndExpect(ctx, c, ordered.Again(steps[1].ID), task.StatusDone); err != nil {
		return err
	}
	return expectStatus(ctx, next, task.StatusDone)
}
