package submit_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

var byFilter = retries.PlanRequest{Retry: true, Matched: true}

// concurrently calls the function with several clients at the same time.
func (q *queue) concurrently(call func(*submit.Repairer)) {
	var clients sync.WaitGroup
	for range 5 {
		c := must(submit.Open(submit.Config{Coordinator: q.service}))
		q.t.Cleanup(func() { c.Close() })
		clients.Go(func() { call(c.Repairer()) })
	}
	clients.Wait()
}

// failMixedWork fails tasks, a chain, an array and a workflow. It returns them, and the jobs that a repair must run.
func (q *queue) failMixedWork() (failed []task.ID, undone []string) {
	undone = []string{"head", "element", "step"}
	for i := range 20 {
		undone = append(undone, fmt.Sprint("task ", i))
	}
	q.fail(undone...)
	for _, name := range undone[3:] {
		failed = append(failed, q.submit(job(name)))
	}
	head := q.submit(job("head"))
	q.submit(after(q.submit(after(head, job("middle"))), job("tail")))
	elements := q.submitArray(task.Spec{Handler: "job"}, "element", "good element")
	q.submit(after(elements, job("after the array")))
	plan := []task.Step{{Name: "good", Spec: job("good step")}, {Name: "bad", Spec: job("step")}}
	w, _, err := q.client.SubmitWorkflow(q.t.Context(), task.Spec{Workflow: &task.Workflow{Plan: plan}})
	check(q.t, err)
	q.submit(after(w.ID(), job("after the workflow")))
	q.wantRuns(append(slices.Clone(undone), "good element", "good step")...)
	return append(failed, head, elements, w.ID()), append(undone, "middle", "tail", "after the array", "after the workflow")
}

func TestConcurrentRepairsRunEachFailureOnce(t *testing.T) {
	for name, how := range map[string]retries.PlanRequest{"filter": byFilter, "named": {Retry: true}} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(t *testing.T, q *queue) {
				failed, undone := q.failMixedWork()
				q.fail()

				q.concurrently(func(c *submit.Repairer) {
					err := c.Repair(t.Context(), failed, how, func(r submit.Rerun, err error) {
						if err != nil && !errors.Is(err, submit.ErrSucceeded) && (how.Matched || !errors.Is(err, submit.ErrNotEnded)) {
							t.Errorf("%s is refused: %v", r.Of, err)
						}
					})
					if err != nil {
						t.Error(err)
					}
				})

				q.wantRuns(undone...)
			})
		})
	}
}

func TestConcurrentRetriesRunAnElementOnce(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		q.fail("a", "b")
		id := q.submitArray(task.Spec{Handler: "job"}, "a", "b")
		q.wantRuns("a", "b")
		q.fail()
		retryFirst := func(c *submit.Repairer) error {
			return errorOf(c.RetryElements(t.Context(), &submit.ElementSelection{ID: id, Ranges: []array.Range{{}}}, retries.PlanRequest{}))
		}

		q.concurrently(func(c *submit.Repairer) {
			if err := retryFirst(c); err != nil && !errors.Is(err, submit.ErrNotEnded) {
				t.Error(err)
			}
		})

		q.wantRuns("a")
		if err := retryFirst(q.Repairer); !errors.Is(err, submit.ErrSucceeded) {
			t.Errorf("the retry of a repaired element fails with %v, want ErrSucceeded", err)
		}
	})
}

func TestRepeatedFilterSkipsRetriesThatHaveFailedAgain(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		failed, undone := q.failMixedWork()
		succeeded := q.submit(job("success"))
		q.wantRuns("success")
		listed := append(failed, succeeded)
		must(q.repair(byFilter, listed...))
		q.wantRuns(append(undone[:len(undone)-4], "success")...)

		skipped := 0
		check(t, q.Repair(t.Context(), listed, byFilter, func(r submit.Rerun, err error) {
			if !errors.Is(err, submit.ErrSucceeded) || r.RetriedAs == "" || r.As != nil {
				t.Errorf("the report is %+v, %v, want an existing retry", r, err)
			}
			skipped += len(r.Selected)
		}))

		if skipped != len(listed) {
			t.Errorf("%d tasks are reported, want %d", skipped, len(listed))
		}
		q.wantRuns()
	})
}

func TestRepeatedRepairSubmitsTheMissingDependents(t *testing.T) {
	for name, how := range map[string]retries.PlanRequest{"filter": byFilter, "named": {}} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(t *testing.T, q *queue) {
				q.fail("head")
				head := q.submit(job("head"))
				q.submit(after(q.submit(after(head, job("middle"))), job("tail")))
				q.wantRuns("head")
				q.fail()
				q.submit(must(q.task(head).Repeat())) // The repair is interrupted after this task.

				as, err := q.repair(how, head)

				if len(as) != 2 || err != nil && !errors.Is(err, submit.ErrSucceeded) {
					t.Errorf("the repair returns %v, %v, want two dependents", as, err)
				}
				q.wantRuns("head", "middle", "tail")
			})
		})
	}
}

func TestContinuedRepairSkipsTheRetriesOfTheInterruptedRequest(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		q.fail("failure", "other")
		ids := []task.ID{q.submit(job("failure")), q.submit(job("success")), q.submit(job("other"))}
		q.wantRuns("failure", "success", "other")
		must(q.retry(ids[:2]...))
		q.wantRuns("failure", "success")

		as, _ := q.repair(retries.PlanRequest{Retry: true, ContinuesAfter: ids[2]}, ids...)

		if len(as) != 1 {
			t.Errorf("the repair has submitted %v, want one task", as)
		}
		q.wantRuns("other")
	})
}

func TestFilterNeedsNoRepairOfAnUnneededFailureHandler(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		alert := job("alert")
		alert.After = []task.After{{Task: q.submit(job("success")), If: task.IfFailed}}
		skipped := q.submit(alert)
		q.wantRuns("success")

		if _, err := q.repair(byFilter, skipped); !errors.Is(err, submit.ErrSucceeded) {
			t.Errorf("the filter fails with %v, want ErrSucceeded", err)
		}
		q.wantRuns()
	})
}

func TestRemovedRetryLeavesNoLock(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		q.fail("a")
		id := q.submit(job("a"))
		q.wantRuns("a")
		first := must(q.retry(id))
		q.wantRuns("a")
		check(t, q.client.RemoveMany(t.Context(), first, func(_ task.ID, err error) { check(t, err) }))

		must(q.retry(id))

		q.wantRuns("a")
		time.Sleep(time.Hour + 5*time.Minute)
		if claims, _, err := q.session.Children(t.Context(), lookup.ClaimsPath); len(claims) > 0 || err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			t.Errorf("the claims after a sweep are %v, %v, want none", claims, err)
		}
	})
}

func TestFilterRepairsAChildThroughItsOrdinaryParent(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		q.fail("parent", "child", "keyed child", "detached child")
		childOf := func(parent task.ID, name, key string) task.ID {
			spec := job(name)
			spec.Parent, spec.Depth, spec.Key = parent, 1, key
			return q.submit(spec)
		}
		failed, succeeded := q.submit(job("parent")), q.submit(job("dispatcher"))
		children := []task.ID{childOf(failed, "child", ""), childOf(failed, "keyed child", "mail-1"), childOf(succeeded, "detached child", "")}
		q.wantRuns("parent", "dispatcher", "child", "keyed child", "detached child")
		q.fail()

		must(q.repair(byFilter, children...))
		q.wantRuns("parent", "keyed child", "detached child")

		if _, err := q.repair(byFilter, children[0]); !errors.Is(err, submit.ErrSucceeded) {
			t.Errorf("the second filter fails with %v, want ErrSucceeded", err)
		}
		q.wantRuns()

		must(q.retry(children[0]))
		q.wantRuns("child")
	})
}
