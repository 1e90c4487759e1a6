package queuemodel

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

// A random workflow is cancelled, repaired and resumed while masters fail. No element may start before
// its inputs exist or run again after its success, and the workflow must succeed exactly if all its
// elements have.
func TestLongWorkflowModel(t *testing.T) {
	for seed := range *seeds / 3 {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newFlow(t, seed)
				for range 12 {
					f.act()
				}
				f.recover()
			})
		})
	}
}

// flowItems is the number of elements in each array and fan-out.
const flowItems = 3

// A flowStep is the model of one step.
type flowStep struct {
	after             []task.StepAfter
	broken, succeeded []bool
}

// A flow is the cluster and the model of one seed.
type flow struct {
	*cluster
	ctx  context.Context
	rand *rand.Rand
	runs []task.ID

	mu           sync.Mutex // protects the fields below against handlers
	steps        []flowStep
	wasCancelled bool // a cancellation can overtake the record of a success
	hooks        int
}

func newFlow(t *testing.T, seed int) *flow {
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	t.Cleanup(cancel)
	f := &flow{ctx: ctx, rand: rand.New(rand.NewPCG(uint64(seed), 1))}
	var plan []task.Step
	for range 2 + f.rand.IntN(4) {
		plan = append(plan, f.addStep())
	}
	f.cluster = startCluster(t, 1+f.rand.IntN(4), map[string]worker.Handler{"work": f.work, "hook": f.hook})
	spec := task.Spec{Workflow: &task.Workflow{Plan: plan}, OnSuccess: &task.Spec{Handler: "hook"}}
	if f.rand.IntN(2) == 0 {
		f.runs = []task.ID{must(f.queue.SubmitWorkflow(ctx, spec)).ID}
	} else { // the master creates the steps, as it does for a schedule
		f.runs = []task.ID{must(f.queue.Submit(ctx, spec)).ID}
	}
	t.Logf("%s\n%+v", spec.Encode(), f.steps)
	return f
}

// addStep adds a task, an array or a fan-out with random dependencies.
func (f *flow) addStep() task.Step {
	name := strconv.Itoa(len(f.steps))
	step, elements := task.Step{Name: name, Spec: task.Spec{Handler: "work", Name: name}}, 1
	if f.rand.IntN(2) == 0 {
		step.Spec.Array, elements = &task.Array{First: 1, Count: flowItems}, flowItems
	}
	isElementWise := false
	for i, before := range f.steps {
		a, isArray := task.StepAfter{Step: i}, len(before.broken) > 1
		switch k := f.rand.IntN(4); {
		case k == 0:
			continue
		case k > 1 && !isArray && elements == 1:
			a.Each, elements = task.EachItem, flowItems
		case k > 1 && isArray && elements > 1 && !isElementWise:
			a.Each, isElementWise = task.EachElement, true
		}
		step.After = append(step.After, a)
	}
	model := flowStep{after: step.After, broken: make([]bool, elements), succeeded: make([]bool, elements)}
	for i := range model.broken {
		model.broken[i] = f.rand.IntN(4) == 0
	}
	f.steps = append(f.steps, model)
	return step
}

func (f *flow) work(ctx context.Context, t worker.Task) ([]byte, error) {
	n := must(strconv.Atoi(t.Name))
	t.Index = max(t.Index-1, 0) // Arrays and fan-outs count from 1, but the model uses positions.
	f.mu.Lock()
	s := f.steps[n]
	if s.succeeded[t.Index] && !f.wasCancelled {
		f.t.Errorf("element %d of step %d runs again after its success", t.Index, n)
	}
	for _, a := range s.after {
		inputs := f.steps[a.Step].succeeded
		if a.Each == task.EachElement {
			inputs = inputs[t.Index : t.Index+1]
		}
		if slices.Contains(inputs, false) {
			f.t.Errorf("element %d of step %d has started before its input from step %d", t.Index, n, a.Step)
		}
	}
	f.mu.Unlock()
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(time.Second + time.Duration(t.Index)*300*time.Millisecond):
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.broken[t.Index] {
		return nil, errors.New("broken")
	}
	s.succeeded[t.Index] = true
	return nil, t.SetResult([]byte("[1, 2, 3]"))
}

func (f *flow) hook(context.Context, worker.Task) ([]byte, error) {
	f.requireSuccess("the success hook has run")
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hooks++
	return nil, nil
}

func (f *flow) requireSuccess(event string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if i := slices.IndexFunc(f.steps, func(s flowStep) bool { return slices.Contains(s.succeeded, false) }); i >= 0 {
		f.t.Errorf("%s, but step %d has not succeeded", event, i)
	}
}

// act applies a random operation.
func (f *flow) act() {
	switch k := f.rand.IntN(12); {
	case k < 3:
		f.resume(f.runs[f.rand.IntN(len(f.runs))])
	case k < 5:
		f.mu.Lock()
		s := f.steps[f.rand.IntN(len(f.steps))]
		s.broken[f.rand.IntN(len(s.broken))] = false
		f.mu.Unlock()
	case k < 6:
		f.mu.Lock()
		f.wasCancelled = true
		f.mu.Unlock()
		f.t.Log("cancel")
		if err := ops.ControlOne(f.ctx, f.queue, ops.Cancel, f.runs[len(f.runs)-1]); err != nil && !errors.Is(err, submit.ErrFinal) {
			f.t.Errorf("cancel: %v", err)
		}
	case k < 7:
		f.t.Log("fail over")
		f.stopMaster()
		f.startMaster()
	default:
		d := []time.Duration{300 * time.Millisecond, 1200 * time.Millisecond, 3 * time.Second, 10 * time.Second}[f.rand.IntN(4)]
		f.t.Log("advance", d)
		advance(d)
	}
}

func (f *flow) resume(id task.ID) {
	reruns, err := ops.RepairTask(f.ctx, f.queue, id, retries.PlanRequest{})
	f.t.Log("resume", id, reruns, err)
	switch {
	case err == nil:
		f.runs = append(f.runs, reruns[0].As.ID)
	case errors.Is(err, submit.ErrSucceeded):
		f.requireSuccess("there is nothing to resume")
	case !errors.Is(err, submit.ErrNotEnded):
		f.t.Errorf("resume %s: %v", id, err)
	}
}

// recover checks that one resume completes the workflow after all elements are repaired.
func (f *flow) recover() {
	wait := func() submit.Result {
		r, err := f.queue.Wait(f.ctx, ops.Ref{ID: f.runs[len(f.runs)-1]})
		if err != nil {
			f.t.Fatal(err)
		}
		return r
	}
	if wait().Status == task.StatusDone {
		f.requireSuccess("the workflow is done")
	}
	f.mu.Lock()
	for _, s := range f.steps {
		clear(s.broken)
	}
	f.mu.Unlock()
	advance(retention + time.Second) // successful steps move to the history unless they are kept
	f.resume(f.runs[0])
	r := wait()
	f.requireSuccess(fmt.Sprintf("the last resume has ended as %s (%s)", r.Status, r.Last.Error))
	if advance(time.Second); r.Status != task.StatusDone || f.hooks != 1 {
		f.t.Errorf("the workflow is %s, and its success hook has run %d times", r.Status, f.hooks)
	}
}
