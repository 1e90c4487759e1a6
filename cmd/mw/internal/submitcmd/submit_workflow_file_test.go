package submitcmd

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// An incompleteWorkflow is a queue with a workflow that has no steps during the first two calls of
// Steps. The workflow has finished after these calls.
type incompleteWorkflow struct {
	ops.Queue
	calls  int
	steps  []ops.Step
	status task.Status
}

func (q *incompleteWorkflow) Steps(context.Context, task.ID) ([]ops.Step, error) {
	if q.calls++; q.calls <= 2 {
		return nil, nil
	}
	return q.steps, nil
}

func (q *incompleteWorkflow) Result(context.Context, ops.Ref) (submit.Result, error) {
	if q.calls < 2 {
		return submit.Result{}, submit.ErrNotEnded
	}
	return submit.Result{Status: q.status}, nil
}

func TestJoinedWorkflowWaitsForItsSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &incompleteWorkflow{steps: []ops.Step{{Name: "build"}}, status: task.StatusDone}
		plan, refs, err := joinedSteps(t.Context(), q, "task-0000000042", nil)
		if err != nil || len(plan) != 1 || len(refs) != 1 {
			t.Errorf("joinedSteps = %v, %v, %v, want one step", plan, refs, err)
		}
	})
}

func TestJoinedStepsKeepTheOrderOfTheFile(t *testing.T) {
	q := &incompleteWorkflow{calls: 2, steps: []ops.Step{{Name: "x"}, {Name: "y"}}, status: task.StatusDone}
	plan, _, err := joinedSteps(t.Context(), q, "task-0000000042", []task.Step{{Name: "y"}, {Name: "x"}})
	if err != nil || len(plan) != 2 || plan[0].Name != "y" {
		t.Errorf("joinedSteps = %v, %v, want y before x", plan, err)
	}
}

func TestJoinedWorkflowWithoutStepsIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, err := joinedSteps(t.Context(), &incompleteWorkflow{status: task.StatusCancelled}, "task-0000000042", nil)
		if !errors.Is(err, submit.ErrNotStarted) {
			t.Errorf("joinedSteps returned %v, want ErrNotStarted", err)
		}
	})
}

func TestSignalInterruptsWaitForJoinedSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, _, err := joinedSteps(ctx, &incompleteWorkflow{}, "task-0000000042", nil); !errors.Is(err, context.Canceled) {
			t.Errorf("joinedSteps returned %v, want context.Canceled", err)
		}
	})
}
