package integration

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// wantSelected checks that every kind of listing returns the given tasks for a query.
func wantSelected(t *testing.T, queue ops.Queue, q submit.Query, want ...task.ID) {
	t.Helper()
	q.NoControl = true
	listings := map[string][]task.ID{"Matching": must(queue.Matching(t.Context(), q)), "All": nil, "List": nil}
	for found, err := range queue.All(t.Context(), q) {
		listings["All"] = append(listings["All"], must(found, err).ID)
	}
	for _, found := range must(queue.List(t.Context(), q)).Tasks {
		listings["List"] = append(listings["List"], found.ID)
	}
	for method, got := range listings {
		if !slices.Equal(got, want) {
			t.Errorf("%s(%+v) = %.200q, want %v", method, q, got, want)
		}
	}
}

func TestHandlerFilterSelectsLiveAndArchivedTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startEchoCluster(t)
		c.broken = "broken"
		plain, large := c.submit(echo(`"broken"`)), c.submit(echo(largeText("a")))
		named := c.submit(task.Spec{Handler: "echo", Name: "other"})
		each := c.submit(task.Spec{Handler: "echo", Array: &task.Array{Count: 2}})
		plan := []task.Step{{Name: "first", Spec: echo("1")}, {Name: "echo", Spec: task.Spec{Handler: "step"}}}
		w := must(c.queue.SubmitWorkflow(t.Context(), task.Spec{Name: "echo", Workflow: &task.Workflow{Plan: plan}}))
		c.submit(task.Spec{Handler: "step", Name: "echo", Payload: []byte(largeText("echo"))})
		c.finishAttempts(errors.New("broken"))

		for _, isArchived := range []bool{false, true} {
			if isArchived {
				c.archive()
			}
			wantSelected(t, c.queue, submit.Query{Handler: "echo"}, w.Steps[0].ID, each, named, large, plain)
			wantSelected(t, c.queue, submit.Query{Handler: "echo", States: []string{"failed"}}, plain)
			wantSelected(t, c.queue, submit.Query{Handler: "echo", Name: "other"}, named)
			wantSelected(t, c.queue, submit.Query{Handler: "ech"})

			elements := must(c.queue.Select(t.Context(), each, array.Selection{State: "done"}))
			must(ops.FilterElements(t.Context(), c.queue, elements, submit.Query{Handler: "echo"}))
			_, err := ops.FilterElements(t.Context(), c.queue, elements, submit.Query{Handler: "step"})
			if !errors.Is(err, ops.ErrNoElements) {
				t.Errorf("the elements of another handler's array: %v, want ErrNoElements", err)
			}
		}
	})
}

// The bulk match of the master has no filter for handlers, so a client must not use it.
func TestHandlerFilterHoldsInLongQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSteppedCluster(t)
		wanted := c.submit(task.Spec{Handler: "wanted"})
		others := slices.Repeat([]task.Spec{{Handler: "other"}}, 2001)
		must(ops.Unwrap(c.queue.(ops.Direct)).SubmitMany(t.Context(), others))
		c.settle()
		wantSelected(t, c.queue, submit.Query{Handler: "wanted", States: []string{submit.StateWaiting}}, wanted)
	})
}
