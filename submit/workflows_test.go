package submit_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A different workflow holds a unique workflow's key during the lookup, and finishes before the
// submit reads its result.
func TestUniqueWorkflowWhoseKeyHolderFinishesDuringSubmit(t *testing.T) {
	tests := []struct {
		name   string
		unique bool // the holder frees its key when it finishes
		want   error
	}{
		{name: "unique key", unique: true},
		{name: "permanent key", want: submit.ErrKeyUsed},
	}
	workflow := func(name string, unique bool) task.Spec {
		plan := []task.Step{{Name: "load", Spec: task.Spec{Shell: "true"}}}
		return task.Spec{Name: name, Key: "nightly", Unique: unique, Workflow: &task.Workflow{Plan: plan}}
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newRacingQueue(t)
				holder, _, err := q.c.SubmitWorkflow(t.Context(), workflow("old", tt.unique))
				if err != nil {
					t.Fatal(err)
				}
				q.before(task.AttemptPath(holder.ID(), 1), func() {
					if err := finish(q.s, holder.ID(), task.StatusDone); err != nil {
						t.Error(err)
					}
				})
				w, steps, err := q.c.SubmitWorkflow(t.Context(), workflow("new", true))
				if !errors.Is(err, tt.want) {
					t.Fatalf("err = %v, want %v", err, tt.want)
				}
				if err == nil && (w.Joined() || len(steps) != 1) {
					t.Errorf("got %s with %d steps, want a new workflow with 1 step", w.ID(), len(steps))
				}
			})
		})
	}
}

// chain returns a workflow with n steps, each of which depends on the previous step.
func chain(key string, n int) task.Spec {
	plan := make([]task.Step, n)
	for i := range plan {
		plan[i] = task.Step{Name: fmt.Sprint("step", i), Spec: task.Spec{Shell: fmt.Sprintf("echo %04d", i)}}
		if i > 0 {
			plan[i].After = []task.StepAfter{{Step: i - 1}}
		}
	}
	return task.Spec{Key: key, Workflow: &task.Workflow{Plan: plan}}
}

// The submitter can die at any point. The workflow has no manifest in that case, so no step starts, and repeating
// the call adds the missing steps.
func TestRepeatedWorkflowSubmitAddsMissingSteps(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	flow := chain("nightly", 60)
	plan := flow.Workflow.Plan
	ctx, die := context.WithCancel(t.Context())
	defer die()
	var race racingQueue
	race.before(plan[20].Spec.Shell, die)
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return racingConn{conn, &race}, err
	}
	dying := must(submit.Open(submit.Config{Coordinator: coordinator.Config{Servers: []string{addr}, Dial: dial}}))
	defer dying.Close()
	if _, _, err := dying.SubmitWorkflow(ctx, flow); !errors.Is(err, context.Canceled) {
		t.Fatalf("interrupted submit: %v", err)
	}
	id := must(c.TaskWithKey(t.Context(), "nightly"))
	if steps := must(c.Steps(t.Context(), id)); len(steps) > 0 || len(shellCommands(t, s)) > 50 {
		t.Fatalf("after the interruption: the manifest has %d steps, and %d tasks exist", len(steps), len(shellCommands(t, s)))
	}

	for range 2 {
		w, handles, err := c.SubmitWorkflow(t.Context(), flow)
		if err != nil {
			t.Fatal(err)
		}
		steps := must(c.Steps(t.Context(), id))
		if n := len(shellCommands(t, s)); w.ID() != id || len(steps) != 60 || n != 60+1 {
			t.Fatalf("got %s with %d steps, and %d tasks; want %s with 60 steps, and no other task", w.ID(), len(steps), n, id)
		}
		for i, step := range steps {
			if step.ID != handles[i].ID() || step.Spec.Shell != plan[i].Spec.Shell || step.Spec.HeldWith != id {
				t.Fatalf("step %d is %s with the handle %s: %+v", i, step.ID, handles[i].ID(), step.Spec)
			}
			if i > 0 && step.Spec.After[0].Task != steps[i-1].ID {
				t.Fatalf("step %d depends on %v, want %s", i, step.Spec.After, steps[i-1].ID)
			}
		}
	}
	plan[7].Spec.Shell = "other"
	if _, _, err := c.SubmitWorkflow(t.Context(), flow); !errors.Is(err, submit.ErrKeyUsed) {
		t.Errorf("other steps with the same key: %v", err)
	}
}

func TestStepWithOwnKeyIsDeduplicated(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	flow := chain("", 3)
	keyed := &flow.Workflow.Plan[1].Spec
	keyed.Key = "data-v3"
	_, first, err := c.SubmitWorkflow(t.Context(), flow)
	if err != nil {
		t.Fatal(err)
	}
	if err := finish(s, first[1].ID(), task.StatusDone); err != nil {
		t.Fatal(err)
	}
	_, second, err := c.SubmitWorkflow(t.Context(), flow)
	if err != nil {
		t.Fatal(err)
	}
	if second[0].ID() == first[0].ID() || second[1].ID() != first[1].ID() || !second[1].Joined() {
		t.Errorf("first %v, then %v", first, second)
	}
	keyed.Shell = "other"
	if _, _, err := c.SubmitWorkflow(t.Context(), flow); !errors.Is(err, submit.ErrKeyUsed) {
		t.Errorf("another task with that key: %v", err)
	}
}

func TestDependencyCycleIsRejected(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	flow := chain("", 3)
	flow.Workflow.Plan[0].After = []task.StepAfter{{Step: 2}}
	if _, _, err := c.SubmitWorkflow(t.Context(), flow); err == nil || len(shellCommands(t, s)) > 0 {
		t.Errorf("got error %v and %d tasks, want an error and no tasks", err, len(shellCommands(t, s)))
	}
}

// Release 1.0.0 stores a workflow as a group of tasks, and a start request holds the key.
func TestRepeatedSubmitFindsStoredGroup(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s, c, ctx := connect(t, addr), open(t, addr), t.Context()
	start := must(c.Submit(ctx, task.Spec{
		Control: task.ControlStart, Held: true, Expire: task.Duration(24 * time.Hour), Key: "nightly",
		Payload: []byte(`"be08b945a2e5d026f2937cb2e6e3bc47"`),
	})).ID()
	first := must(c.Submit(ctx, task.Spec{Shell: "echo 0000", Key: "nightly/step0", HeldWith: start})).ID()
	if _, _, err := c.SubmitWorkflow(ctx, chain("nightly", 2)); !errors.Is(err, submit.ErrKeyUsed) {
		t.Errorf("while the group is incomplete: got %v, want ErrKeyUsed", err)
	}

	second := must(c.Submit(ctx, task.Spec{Shell: "echo 0001", Key: "nightly/step1", HeldWith: start, After: []task.After{{Task: first}}})).ID()
	if err := finish(s, start, task.StatusDone); err != nil {
		t.Fatal(err)
	}
	w, steps, err := c.SubmitWorkflow(ctx, chain("nightly", 2))
	if err != nil || w != nil || steps[0].ID() != first || steps[1].ID() != second || !steps[1].Joined() {
		t.Errorf("got %v, %v, %v; want only the steps %s and %s", w, steps, err, first, second)
	}
	other := chain("nightly", 2)
	other.Workflow.Plan[1].After = nil
	if _, _, err := c.SubmitWorkflow(ctx, other); !errors.Is(err, submit.ErrKeyUsed) {
		t.Errorf("other steps with the same key: got %v, want ErrKeyUsed", err)
	}
	if n := len(shellCommands(t, s)); n != 3 {
		t.Errorf("there are %d tasks, want the 3 stored tasks", n)
	}
}
