package integration

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A large workflow has so many steps that a history record cannot hold its index.
const largeSteps = 900

// largeWorkflow returns a workflow of independent steps, except that each step after "s880" depends on that step.
func largeWorkflow(spec func(i int) task.Spec) task.Spec {
	const pivot = 880
	plan := make([]task.Step, largeSteps)
	for i := range plan {
		plan[i] = task.Step{Name: fmt.Sprint("s", i), Spec: spec(i)}
		if i > pivot {
			plan[i].After = []task.StepAfter{{Step: pivot}}
		}
	}
	return task.Spec{Workflow: &task.Workflow{Plan: plan}}
}

// countRequests returns the number of requests that a new client sends in an operation.
func (c *steppedCluster) countRequests(operation func(ops.Queue)) int {
	var n atomic.Int64
	operation(c.open(0, func() { n.Add(1) }))
	return int(n.Load())
}

// checkSelections compares the steps that a name and an overview select with the list of all steps. It returns the
// highest number of requests for a name. Unsuccessful steps do not count, because the search for their retries needs the
// master's direct port.
func (c *steppedCluster) checkSelections(id task.ID) (byName int) {
	c.t.Helper()
	ctx := c.t.Context()
	all := must(c.queue.Steps(ctx, id))
	if len(all) != largeSteps {
		c.t.Fatalf("%s has %d steps, want %d", id, len(all), largeSteps)
	}
	for _, i := range []int{0, 450, 880, largeSteps - 1} {
		n := c.countRequests(func(q ops.Queue) {
			if got := must(ops.FindStep(ctx, q, id, all[i].Name)); got != all[i].Task.ID {
				c.t.Errorf("the step %s of %s is %s, want %s", all[i].Name, id, got, all[i].Task.ID)
			}
		})
		if all[i].Task.Group == ops.GroupDone {
			byName = max(byName, n)
		}
	}
	byName = max(byName, c.countRequests(func(q ops.Queue) {
		if _, err := ops.FindStep(ctx, q, id, "typo"); !errors.Is(err, submit.ErrNoTask) {
			c.t.Errorf("a missing step has the error %v, want ErrNoTask", err)
		}
	}))
	got, want := must(c.queue.FindSteps(ctx, id, ops.StepQuery{Notable: true})), notableOf(all)
	if !reflect.DeepEqual(got, want) {
		c.t.Errorf("the overview of %s has %s, want %s", id, describeSteps(got), describeSteps(want))
	}
	return byName
}

// notableOf derives an overview from all steps.
func notableOf(all []ops.Step) ops.StepList {
	rank := map[ops.Group]int{ops.GroupFailed: -3, ops.GroupActive: -2, ops.GroupWaiting: -1}
	ranked := slices.Clone(all)
	slices.SortStableFunc(ranked, func(a, b ops.Step) int { return rank[a.Task.Group] - rank[b.Task.Group] })
	list, warned := ops.StepList{Total: len(all)}, 0
	for _, s := range all {
		hasWarning := s.Task.Last.Warning != ""
		if hasWarning {
			warned++
		}
		isRanked := slices.ContainsFunc(ranked[:ops.NotableSteps], func(r ops.Step) bool { return r.Task.ID == s.Task.ID })
		if isRanked || hasWarning && warned <= ops.NotableSteps {
			list.Steps = append(list.Steps, s)
		} else if hasWarning {
			list.OmittedWarnings++
		}
	}
	return list
}

func describeSteps(list ops.StepList) string {
	text := fmt.Sprintf("%d of %d steps, and %d omitted warnings:", len(list.Steps), list.Total, list.OmittedWarnings)
	for _, s := range list.Steps {
		text += fmt.Sprintf(" %s=%s", s.Name, s.Task.DisplayState)
	}
	return text
}

// wantCheapSelections checks the selections from a finished workflow, and the cost of a name.
func (c *steppedCluster) wantCheapSelections(id task.ID, state task.Status) {
	c.t.Helper()
	w := must(c.queue.Describe(c.t.Context(), id, ops.Lookups{}))
	if w.State != string(state) {
		c.t.Fatalf("%s is %s, want %s", id, w.State, state)
	}
	if m, _ := workflow.ParseManifest(w.Last.Steps); m.IsIndexed() {
		c.t.Errorf("the view of %s shows the index", id)
	}
	const budget = 30
	if n := c.checkSelections(id); n > budget {
		c.t.Errorf("a step of %s takes %d requests, want at most %d", id, n, budget)
	}
}

func TestLargeWorkflowFindsStepsWithoutReadingAll(t *testing.T) {
	spec := largeWorkflow(func(i int) task.Spec { return echo(fmt.Sprint(i + 1000)) })
	starts := map[string]func(c *echoCluster) task.ID{
		"submitted": func(c *echoCluster) task.ID { return c.submit(spec) },
		"scheduled": func(c *echoCluster) task.ID {
			must(c.queue.PutSchedule(c.t.Context(), "nightly", task.Schedule{Cron: "@yearly", Spec: task.Inline(spec.Encode())}))
			return must(c.queue.RunSchedule(c.t.Context(), "nightly", nil)).ID
		},
	}
	for name, start := range starts {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startEchoCluster(t)
				c.broken = "1880"
				first := start(c)
				must(c.queue.Wait(t.Context(), ops.Ref{ID: first}))
				c.wantCheapSelections(first, task.StatusFailed)
				c.archive()
				c.wantCheapSelections(first, task.StatusFailed)

				second := must(ops.ResumeOne(t.Context(), c.queue, first))
				must(c.queue.Wait(t.Context(), second))
				c.wantCheapSelections(second.ID, task.StatusDone)
				reused := must(ops.FindStep(t.Context(), c.queue, first, "s450"))
				if got := must(ops.FindStep(t.Context(), c.queue, second.ID, "s450")); got != reused {
					t.Errorf("the resumed run has the step %s, want the reused step %s", got, reused)
				}
			})
		})
	}
}

func TestOverviewOfLargeWorkflowShowsFailuresAndWarnings(t *testing.T) {
	for name, isIndexed := range map[string]bool{"with an index": true, "from an older release": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, ctx := startSteppedCluster(t), t.Context()
				s := must(ops.Unwrap(c.queue.(ops.Direct)).Session(ctx))
				c.stopMaster()
				w := must(c.queue.SubmitWorkflow(ctx, largeWorkflow(func(i int) task.Spec {
					if i == 880 {
						return task.Spec{Handler: "step"}
					}
					return task.Spec{Handler: "unserved"}
				})))
				if path := workflow.ManifestPath(w.ID); !isIndexed {
					data, _, _ := s.Get(ctx, path)
					must(s.Multi(ctx, coordinator.SetOp(path, workflow.WithoutIndex(data), coordinator.AnyVersion)))
				}
				for i, step := range w.Steps[:870] {
					last := task.Attempt{Outcome: task.OutcomeDone}
					if i%100 == 99 {
						last.Outcome = task.OutcomeFailed
					}
					if i > 200 && i%5 == 0 {
						last.Warning = "a process was left behind"
					}
					must(s.Multi(ctx,
						coordinator.CreateOp(task.AttemptPath(step.ID, 1), last.Encode(), coordinator.Persistent),
						coordinator.CreateOp(task.StatusPath(step.ID), []byte(last.Outcome), coordinator.Persistent)))
				}
				c.run(must(master.New(master.Config{Coordinator: c.service, Listener: c.listen("master:2"), Retention: time.Hour})).Run)
				time.Sleep(5 * time.Second)
				if step := must(c.queue.FindSteps(ctx, w.ID, ops.StepQuery{Name: "s880"})).Steps[0]; !step.Task.Running {
					t.Fatalf("s880 is %s, want running", step.Task.Phase)
				}
				c.checkSelections(w.ID)
				c.control(ops.Cancel, w.ID)
				must(c.queue.Wait(ctx, w.Ref))
				c.checkSelections(w.ID)
			})
		})
	}
}
