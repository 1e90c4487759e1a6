package integration

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func (c *steppedCluster) cancelUnlessRunning(id task.ID, want error) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	if err := ops.CancelUnlessRunning(ctx, c.queue, ops.Ref{ID: id}); !errors.Is(err, want) {
		c.t.Errorf("cancel %s: got %v, want %v", id, err, want)
	}
}

func TestCancelUnlessRunningCancelsIdleTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSteppedCluster(t)
		for _, spec := range []task.Spec{
			unservedSpec,
			{Handler: "step", Held: true},
			{Handler: "step", Delay: task.Duration(time.Hour)},
			{Handler: "step", After: []task.After{{Task: c.submit(unservedSpec)}}},
			{Handler: "unserved", Array: &task.Array{Count: 3}},
		} {
			id := c.submit(spec)
			c.cancelUnlessRunning(id, nil)
			c.wantStates("cancelled", id)
			c.cancelUnlessRunning(id, submit.ErrFinal)
		}
	})
}

func TestCancelUnlessRunningSparesOnlyAnAttempt(t *testing.T) {
	for _, shape := range []*task.Array{nil, {Count: 1}} {
		synctest.Test(t, func(t *testing.T) {
			c := startSteppedCluster(t)
			id := c.submit(task.Spec{Handler: "step", Retries: 1, Backoff: task.Backoff{First: task.Duration(time.Hour)}, Array: shape})
			c.settle()
			c.cancelUnlessRunning(id, submit.ErrRunning)
			c.outcomes <- errors.New("busy") // The handler still runs.
			c.settle()
			c.cancelUnlessRunning(id, nil)
			c.wantStates("cancelled", id)
		})
	}
}

func TestCancelUnlessRunningRefusesAWorkflow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSteppedCluster(t)
		plan := []task.Step{{Name: "only", Spec: unservedSpec}}
		w := must(c.queue.SubmitWorkflow(t.Context(), task.Spec{Workflow: &task.Workflow{Plan: plan}}))
		c.cancelUnlessRunning(w.ID, submit.ErrWorkflow)
		c.wantStates("waiting", w.Steps[0].ID)
	})
}
