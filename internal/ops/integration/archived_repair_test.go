package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker"
)

// An echoCluster has the handler "echo", which returns its payload. Every finished task moves to the history,
// including arrays and unsuccessful workflows.
type echoCluster struct {
	*steppedCluster

	mu     sync.Mutex // protects the fields below
	broken string     // the handler fails for payloads that contain this text
	calls  []string   // the payload of each call, followed by the results of its dependencies
}

func startEchoCluster(t *testing.T) *echoCluster {
	// Arrays stay in /tasks for the duration of the history, so that duration must be shorter than the retention.
	c := &echoCluster{steppedCluster: startSteppedCluster(t, func(cfg *master.Config) { cfg.Retention, cfg.History = 5*time.Minute, 4*time.Minute })}
	w := must(worker.New(worker.Config{
		Coordinator: c.service, Listener: c.listen("worker:2"), Dir: t.TempDir(), Slots: 1, Handlers: map[string]worker.Handler{"echo": c.echo},
	}))
	c.run(func(ctx context.Context) error { return w.Run(ctx, c.drain) })
	return c
}

func (c *echoCluster) echo(_ context.Context, t worker.Task) ([]byte, error) {
	call := string(t.Payload)
	if t.After != "" {
		results := os.DirFS(t.After)
		for _, name := range must(fs.Glob(results, "*")) {
			call += " " + string(must(fs.ReadFile(results, name)))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls = append(c.calls, call)
	if c.broken != "" && strings.Contains(string(t.Payload), c.broken) {
		return nil, errors.New("broken")
	}
	return nil, t.SetResult(t.Payload)
}

// archive waits until all tasks are in the history. It then repairs the handler, and forgets its calls.
func (c *echoCluster) archive() {
	c.t.Helper()
	time.Sleep(7 * time.Minute)
	s := must(ops.Unwrap(c.queue.(ops.Direct)).Session(c.t.Context()))
	if live, _, err := s.Children(c.t.Context(), task.TasksPath); err != nil || len(live) > 0 {
		c.t.Fatalf("the tasks %v are not archived: %v", live, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.broken, c.calls = "", nil
}

func (c *echoCluster) resume(id task.ID, how retries.PlanRequest) {
	c.t.Helper()
	check := func(_ ops.Rerun, err error) {
		if err != nil {
			c.t.Errorf("resume %s: %v", id, err)
		}
	}
	check(ops.Rerun{}, c.queue.Repair(c.t.Context(), []task.ID{id}, how, check))
}

func (c *echoCluster) wantCalls(want ...string) {
	c.t.Helper()
	time.Sleep(10 * time.Second)
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Equal(c.calls, want) {
		c.t.Errorf("the handler's calls are %.60q, want %.60q", c.calls, want)
	}
}

func echo(payload string) task.Spec {
	return task.Spec{Handler: "echo", Payload: json.RawMessage(payload)}
}

// largeText returns a JSON string that a history record cannot hold.
func largeText(word string) string { return `"` + strings.Repeat(word, 3000) + `"` }

func TestArchivedTaskIsResumedWithItsDependents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startEchoCluster(t)
		c.broken = "a"
		first, second := c.submit(echo(largeText("a"))), echo(largeText("b"))
		second.After = []task.After{{Task: first}}
		c.submit(second)
		c.archive()
		c.resume(first, retries.PlanRequest{})
		c.wantCalls(largeText("a"), largeText("b")+" "+largeText("a"))
	})
}

func TestArchivedScheduledRunIsResumedFromAStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startEchoCluster(t)
		plan := []task.Step{
			{Name: "a", Spec: echo(largeText("a"))},
			{Name: "b", Spec: echo(largeText("b")), After: []task.StepAfter{{Step: 0}}},
		}
		nightly := task.Schedule{Cron: "@yearly", Spec: task.Inline(task.Spec{Workflow: &task.Workflow{Plan: plan}}.Encode())}
		must(c.queue.PutSchedule(t.Context(), "nightly", nightly))
		run := must(c.queue.RunSchedule(t.Context(), "nightly", nil))
		c.archive()
		c.resume(run.ID, retries.PlanRequest{From: []string{"b"}})
		c.wantCalls(largeText("b") + " " + largeText("a"))
	})
}

func TestArchivedStepKeepsItsHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startEchoCluster(t)
		gate := task.Step{Name: "gate", Spec: echo(`"gate"`), After: []task.StepAfter{{Step: 0}}}
		plan := []task.Step{{Name: "first", Spec: task.Spec{Handler: "step"}}, gate}
		w := must(c.queue.SubmitWorkflow(t.Context(), task.Spec{Workflow: &task.Workflow{Plan: plan}}))
		c.control(ops.Hold, w.Steps[1].ID)
		c.finishAttempts(errors.New("broken"))
		c.archive()
		c.resume(w.ID, retries.PlanRequest{})
		c.settle()
		c.finishAttempts(nil)
		c.wantCalls()
		if held := must(c.queue.Matching(t.Context(), submit.Query{States: []string{submit.StateHeld}})); len(held) != 1 {
			t.Errorf("the held tasks are %v, want the gate", held)
		}
	})
}

func TestArchivedArrayIsResumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startEchoCluster(t)
		c.broken = "y"
		var values array.Values
		for _, letter := range "xyz" {
			if err := values.Add(fmt.Appendf(nil, `"%c"`, letter)); err != nil {
				t.Fatal(err)
			}
		}
		blocks, firsts := values.Blocks()
		each := task.Spec{Handler: "echo", Array: &task.Array{Count: 3, Values: firsts}}
		id := must(c.queue.SubmitArray(t.Context(), each, submit.Elements{Values: blocks})).ID
		gather := echo(`"all"`)
		gather.After = []task.After{{Task: id}}
		c.submit(gather)
		c.archive()
		failed := must(c.queue.Select(t.Context(), id, array.Selection{State: "failed"}))
		if want := []array.Range{{First: 1, Last: 1}}; !slices.Equal(failed.Ranges, want) {
			t.Errorf("the failed elements are %v, want %v", failed.Ranges, want)
		}
		resumed := must(ops.ResumeOne(t.Context(), c.queue, id))
		c.wantCalls(`"y"`, `"all" "x" "y" "z"`)

		// The successful run has only one element, but its retry has all of them.
		c.archive()
		must(ops.RetryOne(t.Context(), c.queue, resumed.ID))
		c.wantCalls(`"x"`, `"y"`, `"z"`)
	})
}

func TestArchivedArrayKeepsItsSelection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startEchoCluster(t)
		var values array.Values
		if err := errors.Join(values.Add([]byte(`"x"`)), values.Add([]byte(`"y"`))); err != nil {
			t.Fatal(err)
		}
		blocks, firsts := values.Blocks()
		each := task.Spec{Handler: "echo", Array: &task.Array{Count: 2, Values: firsts}}
		id := must(c.queue.SubmitArray(t.Context(), each, submit.Elements{Values: blocks, Chosen: []array.Range{{First: 1, Last: 1}}})).ID
		c.archive()
		must(ops.RetryOne(t.Context(), c.queue, id))
		c.wantCalls(`"y"`)
	})
}
