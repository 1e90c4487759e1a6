package conformance

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	arrays "github.com/mwqueue/mw/task/array"
)

// submittedKinds lists the kinds that [caller.submitKind] creates.
var submittedKinds = []kind{plain, array, workflow}

// functionSpec returns a task of the Go handler; see [cluster.startFunctionWorker] for the behaviors.
func functionSpec(behavior string) task.Spec {
	return task.Spec{Handler: function, Payload: []byte(strconv.Quote(behavior)), Queue: activeQueue}
}

// twoSteps returns a workflow whose step b follows its step a.
func twoSteps(a, b task.Spec) task.Spec {
	return task.Spec{Name: "flow", Workflow: &task.Workflow{Plan: []task.Step{
		{Name: "a", Spec: a},
		{Name: "b", Spec: b, After: []task.StepAfter{{Step: 0}}},
	}}}
}

// twoElements converts a task to an array with values, which takes two writes.
func twoElements(spec task.Spec) (task.Spec, submit.Elements) {
	var values arrays.Values
	for range 2 {
		check(values.Add(spec.Payload))
	}
	blocks, starts := values.Blocks()
	spec.Payload, spec.Array = nil, &task.Array{Count: 2, Values: starts}
	return spec, submit.Elements{Values: blocks}
}

// An option changes a task, an array or a workflow as a whole.
type option func(*task.Spec)

func noOption(*task.Spec)     {}
func withKey(s *task.Spec)    { s.Key = "key" }
func withUnique(s *task.Spec) { s.Key, s.Unique = "key", true }

// submitKind submits the work as a task, as two elements or as two steps, and sets c.id.
func (c *caller) submitKind(ctx context.Context, k kind, work task.Spec, apply option) error {
	if k == workflow {
		work = twoSteps(work, work)
	}
	apply(&work)
	switch k {
	case workflow:
		created, err := c.queue.SubmitWorkflow(ctx, work)
		c.id = created.ID
		return err
	case array:
		spec, values := twoElements(work)
		created, err := c.queue.SubmitArray(ctx, spec, values)
		c.id = created.ID
		return err
	}
	created, err := c.queue.Submit(ctx, work)
	c.id = created.ID
	return err
}

// observeTasks lists the kind and the state of each wholly submitted task, and counts what the workers have done.
func observeTasks(ctx context.Context, c *caller) string {
	var lines []string
	whole, _ := c.listTasks(ctx)
	for _, t := range whole {
		line := fmt.Sprint(kindOf(t.Spec), " ", t.Phase)
		if t.Spec.Priority != 0 {
			line += fmt.Sprint(" with priority ", t.Spec.Priority)
		}
		if t.Elements != nil {
			line += fmt.Sprintf(" with %d elements left", t.Elements.Left)
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return fmt.Sprintf("%s; %d effects", strings.Join(lines, ", "), c.effects.Load())
}

// finishTasks lets all tasks finish that are not held, including those that arrive later.
func (x *trial) finishTasks() {
	ctx := x.t.Context()
	close(x.unblocked)
	if x.remote != nil {
		x.remote.finishJobs(ctx)
	}
	tasks, _ := x.listTasks(ctx)
	if slices.ContainsFunc(tasks, func(t ops.Task) bool { return t.Spec.Queue == idleQueue }) {
		x.startFunctionWorker("late", idleQueue)
	}
	for _, t := range tasks {
		if t.Suspended {
			check(x.direct.Wake(ctx, t.ID))
		} else if t.Spec.Queue == fakeWorker {
			x.finishFakeCommand(ctx, t.ID)
		}
	}
}

func kindOf(spec task.Spec) kind {
	switch {
	case spec.Workflow != nil:
		return workflow
	case spec.Array != nil:
		return array
	}
	return plain
}

// listTasks returns all tasks except control requests. The steps of a half-made workflow are half made too.
func (c *cluster) listTasks(ctx context.Context) (whole, halfMade []ops.Task) {
	for t, err := range c.direct.All(ctx, submit.Query{NoControl: true, Workflows: true}) {
		check(err)
		if c.isHalfMade(ctx, t.ID) || t.Spec.StepOf != "" && c.isHalfMade(ctx, t.Spec.StepOf) {
			halfMade = append(halfMade, t)
		} else {
			whole = append(whole, t)
		}
	}
	return whole, halfMade
}

func (c *cluster) isHalfMade(ctx context.Context, id task.ID) bool {
	t := must(taskstore.LoadEach(ctx, must(c.direct.Session(ctx)), []task.ID{id}, taskstore.Parts{}))[0]
	lacks := func(znode string) bool {
		return t.Place == taskstore.Live && !slices.Contains(t.Names, path.Base(znode))
	}
	if shape := t.Spec.Array; shape != nil {
		return len(shape.Values) > 0 && lacks(arrays.ValuesPath(id, 0)) || shape.Chosen && lacks(arrays.BlockPath(id, 0))
	}
	return t.Spec.Workflow != nil && len(t.Spec.Workflow.Plan) == 0 && t.Manifest == nil
}

// leftoverLifetime is the time within which the master ends a half-made task that has no lasting idempotency key.
const leftoverLifetime = time.Hour + 2*time.Minute

// leftovers returns the unfinished half-made tasks.
func (x *trial) leftovers() []ops.Task {
	_, halfMade := x.listTasks(x.t.Context())
	return slices.DeleteFunc(halfMade, func(t ops.Task) bool { return !t.Ended.IsZero() })
}

// checkLeftovers checks that half-made tasks are explained as such, and that they end without an effect.
func (x *trial) checkLeftovers(want transition) error {
	leftovers := x.leftovers()
	if len(leftovers) == 0 || !x.isVirtual {
		return nil
	}
	lifetime := leftoverLifetime
	for _, t := range leftovers {
		explanation := string(must(json.Marshal(must(x.direct.Explain(x.t.Context(), t.ID)))))
		if !strings.Contains(explanation, "partly submitted") {
			return fmt.Errorf("the half-made %s %s is explained as %s", kindOf(t.Spec), t.ID, explanation)
		}
		if t.Spec.Workflow != nil && task.HasKeyNode(t.Spec.Key) && !t.Spec.Unique {
			lifetime = day + leftoverLifetime
		}
	}
	for deadline := time.Now().Add(lifetime); len(leftovers) > 0; leftovers = x.leftovers() {
		if time.Now().After(deadline) {
			return fmt.Errorf("the half-made %s does not go away", leftovers[0].ID)
		}
		time.Sleep(lifetime / 5)
	}
	if err := x.expectState(want.after); err != nil {
		return fmt.Errorf("the end of the half-made tasks %w", err)
	}
	return nil
}
