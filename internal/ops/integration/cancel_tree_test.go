package integration

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func childOf(parent task.ID, spec task.Spec) task.Spec {
	spec.Parent, spec.Depth = parent, 1
	return spec
}

func (c *steppedCluster) cancelTree(root task.ID) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	if err := ops.CancelTree(ctx, c.queue, ops.Ref{ID: root}); err != nil {
		c.t.Fatal(err)
	}
}

func (c *steppedCluster) wantStates(want string, ids ...task.ID) {
	c.t.Helper()
	for _, id := range ids {
		if got := must(c.queue.Describe(c.t.Context(), id, ops.Lookups{})); got.State != want {
			c.t.Errorf("%s (%s) is %s, want %s", id, got.Command, got.State, want)
		}
	}
}

var (
	runningSpec  = task.Spec{Handler: "step"}
	unservedSpec = task.Spec{Handler: "unserved"}
)

func TestTreeCancellationCoversArraysAndWorkflows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSteppedCluster(t)
		root, other := c.submit(runningSpec), c.submit(unservedSpec)
		each := c.submit(childOf(root, task.Spec{Handler: "step", Array: &task.Array{Count: 5, Together: 1}}))
		ofElement := c.submit(childOf(each+".1", unservedSpec))
		plan := []task.Step{{Name: "first", Spec: runningSpec}, {Name: "second", Spec: unservedSpec}}
		w := must(c.queue.SubmitWorkflow(t.Context(), childOf(root, task.Spec{Workflow: &task.Workflow{Plan: plan}})))
		c.settle()
		ofStep := c.submit(childOf(w.Steps[0].ID, unservedSpec))
		keyed := task.Spec{Handler: "unserved", Key: "shared"}
		joined := c.submit(childOf(other, keyed))
		if again := c.submit(childOf(root, keyed)); again != joined {
			t.Fatalf("the key created %s, want %s", again, joined)
		}
		wantSelected(t, c.queue, submit.Query{Parent: root}, w.ID, each)
		wantSelected(t, c.queue, submit.Query{Parent: each, States: []string{"waiting"}}, ofElement)

		c.cancelTree(root)
		c.wantStates("cancelled", root, each, ofElement, w.ID, w.Steps[0].ID, w.Steps[1].ID, ofStep)
		c.wantStates("waiting", other, joined)
		entries := must(c.queue.Audit(t.Context(), audit.Query{}))
		if !slices.ContainsFunc(entries, func(e audit.Entry) bool { return e.Action == "cancel" && e.Detail == "with descendants" }) {
			t.Errorf("the audit log lacks the cancellation: %+v", entries)
		}
	})
}

func TestTreeCancellationRunsFinallySteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSteppedCluster(t)
		cleanup := task.Step{Name: "cleanup", Spec: task.Spec{Handler: "step", Finally: true}}
		w := must(c.queue.SubmitWorkflow(t.Context(), task.Spec{Workflow: &task.Workflow{Plan: []task.Step{{Name: "work", Spec: runningSpec}, cleanup}}}))
		c.settle()
		ofStep := c.submit(childOf(w.Steps[0].ID, unservedSpec))

		impatient, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := ops.CancelTree(impatient, c.queue, w.Ref); !errors.Is(err, ops.ErrUnconfirmed) {
			t.Fatalf("during the finally step: %v, want ErrUnconfirmed", err)
		}
		afterClientLeft := c.submit(childOf(w.Steps[0].ID, unservedSpec))
		c.finishAttempts(nil)
		c.wantStates("cancelled", w.ID, w.Steps[0].ID, ofStep, afterClientLeft)
		c.wantStates("done", w.Steps[1].ID)
	})
}

func TestRunsOfAResumedTaskShareTheirTree(t *testing.T) {
	for name, namesFirstRun := range map[string]bool{"first run": true, "second run": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startSteppedCluster(t)
				first := c.submit(runningSpec)
				early := c.submit(childOf(first, unservedSpec))
				c.finishAttempts(errors.New("broken"))
				second := must(ops.RepairTask(t.Context(), c.queue, first, retries.PlanRequest{}))[0].As.ID
				late := c.submit(childOf(second, unservedSpec))
				if namesFirstRun {
					c.cancelTree(first)
				} else {
					c.cancelTree(second)
				}
				c.wantStates("cancelled", second, early, late)
			})
		})
	}
}

// removeAll deletes finished tasks, as the limits of the history do.
func (c *steppedCluster) removeAll(ids ...task.ID) {
	c.t.Helper()
	for _, id := range ids {
		c.control(ops.Remove, id)
	}
}

// chain submits a series of tasks below a parent, which all finish. Each is the child of its predecessor.
func (c *steppedCluster) chain(parent task.ID, length int) (ids []task.ID) {
	for i := range length {
		spec := childOf(parent, echo("0"))
		spec.Depth = min(i+1, task.MaxDepth)
		parent = c.submit(spec)
		ids = append(ids, parent)
	}
	return ids
}

func TestTreeCancellationSkipsDeletedAncestors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startEchoCluster(t)
		other, root := c.submit(echo("1")), c.submit(echo("2"))
		short, long, unrelated := c.chain(root, 3), c.chain(root, 70), c.chain(other, 2)
		plan := []task.Step{{Name: "first", Spec: echo("3")}}
		w := must(c.queue.SubmitWorkflow(t.Context(), childOf(short[0], task.Spec{Workflow: &task.Workflow{Plan: plan}})))
		c.settle()
		ofStep, ofElement := c.submit(childOf(w.Steps[0].ID, unservedSpec)), c.submit(childOf(short[2]+".1", unservedSpec))
		deep, spared := c.submit(childOf(long[69], unservedSpec)), c.submit(childOf(unrelated[1], unservedSpec))
		c.removeAll(slices.Concat([]task.ID{w.ID}, short[1:], long[:66], long[67:], unrelated)...)

		c.cancelTree(short[0])
		c.wantStates("cancelled", ofStep, ofElement)
		c.wantStates("waiting", deep, spared)

		// A spec lacks its nearest ancestors if it has too many.
		err := ops.CancelTree(t.Context(), c.queue, ops.Ref{ID: long[66]})
		if err == nil || !strings.Contains(err.Error(), "cancel them by ID: ["+string(deep)+"]") {
			t.Errorf("the cancellation of a deep ancestor returned %v, want an error that names %s", err, deep)
		}
		c.cancelTree(root)
		c.wantStates("cancelled", deep)
		c.wantStates("waiting", spared)
	})
}

func TestParentFilterSearchesTheHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startEchoCluster(t)
		root := c.submit(echo("1"))
		small, large := c.submit(childOf(root, echo("2"))), c.submit(childOf(root, echo(largeText("a"))))
		c.submit(childOf(small, echo(largeText("b"))))
		c.archive()
		wantSelected(t, c.queue, submit.Query{Parent: root}, large, small)
	})
}
