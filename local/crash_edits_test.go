package local_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// TestLongCrashAtEveryWrite injects a fault at the first write of each kind, which usually belongs to an early
// step. This test runs single steps, so that the faults hit the transactions of those steps.
func TestLongCrashAtEveryWriteOfOneStep(t *testing.T) {
	if testing.Short() {
		t.Skip("runs about 20 scenarios; not tested: crashes and pauses during edits, debounce and resume")
	}
	for _, step := range []scenarioStep{{"edit", editWaitingTask}, {"debounce", replaceWaitingTask}, {"resume", resumeWorkflow}, {"order", retryOrderedTask}, {"timeout", timeOutWorkflow}, {"alert", alertBeforeApproval}} {
		for i, write := range runSteps(t, []scenarioStep{step}, nil) {
			isOfStep := strings.Contains(write, " /tasks/") || strings.HasPrefix(write, "client: ") && strings.Contains(write, " /keys/")
			for j := range 4 {
				if !isOfStep || strings.HasPrefix(write, "worker: ") || !*crashAll && i%4 != j {
					continue
				}
				f := fault{write, j&1 != 0, j&2 != 0}
				t.Run(fmt.Sprint(step.name, ": ", f), func(t *testing.T) { runSteps(t, []scenarioStep{step}, []fault{f}) })
			}
		}
	}
}

// editWaitingTask submits a task that can only run if an edit takes effect.
func editWaitingTask(ctx context.Context, _ *scenario, c *submit.Client) error {
	h, err := c.Submit(ctx, task.Spec{Key: "edited", Handler: "succeed", Delay: task.Duration(48 * time.Hour), On: map[string]string{"disk": "none"}})
	if err != nil {
		return err
	}
	time.Sleep(3 * time.Second) // lets the standby read the old spec
	err = h.Edit(ctx, task.Edit{Delay: new(task.Duration(0)), Without: []string{"disk"}})
	if err != nil && !errors.Is(err, submit.ErrStarted) && !errors.Is(err, submit.ErrFinal) { // an earlier try has edited the task
		return err
	}
	return expectStatus(ctx, h, task.StatusDone)
}

// replaceWaitingTask submits a debounced task that cannot start, and replaces it.
func replaceWaitingTask(ctx context.Context, _ *scenario, c *submit.Client) error {
	spec := task.Spec{Key: "debounced", Unique: true, Debounce: &task.Debounce{Replace: true}, Handler: "succeed", Delay: task.Duration(48 * time.Hour)}
	first, err := c.Submit(ctx, spec)
	if err != nil {
		return err
	}
	spec.Delay = task.Duration(time.Second)
	second, err := c.Submit(ctx, spec)
	if err != nil {
		return err
	}
	return errors.Join(expectStatus(ctx, first, task.StatusCancelled), expectStatus(ctx, second, task.StatusDone))
}

// rateLimitPerKey runs two tasks with the same key, and waits until the record of their starts is deleted.
func rateLimitPerKey(ctx context.Context, d *scenario, c *submit.Client) error {
	const window = 20 * time.Second
	if err := c.SetLimit(ctx, "tenant:*", task.Limit{Starts: 1, Per: task.Duration(window)}); err != nil {
		return err
	}
	spec, began := task.Spec{Handler: "succeed", Needs: task.Amounts{"tenant:a": 1}}, time.Now()
	if err := errors.Join(submitAndExpect(ctx, c, spec, task.StatusDone), submitAndExpect(ctx, c, spec, task.StatusDone)); err != nil {
		return err
	}
	if took := time.Since(began); took < window {
		return fmt.Errorf("two tasks started within %s", took)
	}
	for records := range d.shell.FollowChildren(ctx, limits.StartsPath) {
		if len(records.Names) == 0 {
			break
		}
	}
	return ctx.Err()
}

// retryOrderedTask blocks an order key with an expired task, whose retry must run before the next task.
func retryOrderedTask(ctx context.Context, _ *scenario, c *submit.Client) error {
	first, err := c.Submit(ctx, task.Spec{Key: "order-1", OrderKey: "k", Handler: "succeed", Held: true, Expire: task.Duration(time.Second)})
	if err != nil {
		return err
	}
	next, err := c.Submit(ctx, task.Spec{Key: "order-2", OrderKey: "k", Handler: "succeed"})
	if err != nil {
		return err
	}
	if err := expectStatus(ctx, first, task.StatusExpired); err != nil {
		return err
	}
	retry := task.Spec{Key: "order-3", OrderKey: "k", Handler: "succeed", RetryOf: first.ID(), RetryRoot: first.ID()}
	if err := submitAndExpect(ctx, c, retry, task.StatusDone); err != nil {
		return err
	}
	return expectStatus(ctx, next, task.StatusDone)
}
