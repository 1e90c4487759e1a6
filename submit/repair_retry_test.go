package submit_test

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// submitArray submits an array with the given values.
func (q *queue) submitArray(spec task.Spec, values ...string) task.ID {
	q.t.Helper()
	var packed array.Values
	for _, v := range values {
		check(q.t, packed.Add(json.RawMessage(`"`+v+`"`)))
	}
	blocks, firsts := packed.Blocks()
	spec.Array = &task.Array{Count: len(values), First: 1, Values: firsts}
	return must(q.client.SubmitArray(q.t.Context(), spec, submit.Elements{Values: blocks})).ID()
}

func after(id task.ID, spec task.Spec) task.Spec {
	spec.After = []task.After{{Task: id}}
	return spec
}

func TestRetrySubmitsDependenciesFirst(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		q.fail("build")
		build := q.submit(job("build"))
		deploy := q.submit(after(build, job("deploy")))
		q.wantRuns("build")
		q.fail()
		if as, err := q.retry(deploy); !errors.Is(err, submit.ErrWouldSkip) {
			t.Errorf("retry of the dependent alone = %v, %v, want %v", as, err, submit.ErrWouldSkip)
		}

		as := must(q.retry(deploy, build))

		q.wantRuns("build", "deploy")
		if spec := q.task(as[1]).Spec; spec.RetryOf != deploy || spec.After[0].Task != as[0] {
			t.Errorf("the second result retries %s after %v, want %s after %s", spec.RetryOf, spec.After, deploy, as[0])
		}
		if got := must(q.Representative(t.Context(), build)); got != as[0] {
			t.Errorf("%s stands for the failed task, want its retry %s", got, as[0])
		}
	})
}

func TestRetryIncludesDependentsOfARetryThatFailsImmediately(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		q.fail("build")
		build := q.submit(job("build"))
		deploy := q.submit(after(build, job("deploy")))
		q.wantRuns("build")

		var as []task.ID
		check(t, q.Repair(t.Context(), []task.ID{build, deploy}, retries.PlanRequest{Matched: true}, func(r submit.Rerun, err error) {
			check(t, err)
			settle() // The first retry fails before the second is submitted.
			as = append(as, r.As.ID())
		}))

		if len(as) != 2 || q.task(as[1]).Spec.After[0].Task != as[0] {
			t.Errorf("the retries are %v, want two, of which the second depends on the first", as)
		}
	})
}

func TestRetryOfArrayRunsOnlyFailedElements(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		q.fail("b")
		ids := []task.ID{q.submitArray(task.Spec{Handler: "job"}, "a", "b", "c")}
		q.wantRuns("a", "b", "c")
		q.fail()

		resumed := must(q.retry(ids...))
		q.wantRuns("b")
		if o := must(q.Outcome(t.Context(), ids[0])); !o.Succeeded() {
			t.Errorf("with its retry, the array is %s, want done", o.Status)
		}

		if as, err := q.retry(ids...); !errors.Is(err, submit.ErrSucceeded) {
			t.Errorf("a repeated request = %v, %v, want %v", as, err, submit.ErrSucceeded)
		}
		q.wantRuns()

		must(q.retry(resumed...))
		q.wantRuns("a", "b", "c")
		must(q.repair(retries.PlanRequest{FromStart: true}, ids...))
		q.wantRuns("a", "b", "c")
	})
}

func TestFailedRepetitionOfSuccessfulWorkIsRepaired(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		ids := []task.ID{q.submit(job("task")), q.submitArray(task.Spec{Handler: "job"}, "a", "b")}
		q.submit(after(ids[0], job("dependent")))
		q.wantRuns("task", "a", "b", "dependent")
		q.fail("task", "b")
		repeated := must(q.retry(ids...))
		q.wantRuns("task", "a", "b")
		q.fail()

		if as, err := q.resume(ids...); !errors.Is(err, submit.ErrSucceeded) || len(as) > 0 {
			t.Errorf("a resume of the successful runs = %v, %v, want %v", as, err, submit.ErrSucceeded)
		}
		must(q.retry(repeated...))
		q.wantRuns("task", "b")
	})
}

func TestRetryOfTheLastFailedElementsRunsTheDependents(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		q.fail("a", "b")
		id := q.submitArray(task.Spec{Handler: "job"}, "a", "b", "c")
		q.submit(after(id, job("dependent")))
		q.wantRuns("a", "b", "c")
		q.fail()
		element := func(i int) *submit.ElementSelection {
			return &submit.ElementSelection{ID: id, Ranges: []array.Range{{First: i, Last: i}}}
		}

		must(q.RetryElements(t.Context(), element(0), retries.PlanRequest{}))
		q.wantRuns("a")
		must(q.RetryElements(t.Context(), element(1), retries.PlanRequest{}))
		q.wantRuns("b", "dependent")
	})
}

func TestFailedElementsAreRetriedOnce(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		q.fail("b")
		id := q.submitArray(task.Spec{Handler: "job"}, "a", "b")
		q.wantRuns("a", "b")
		failed := func() *submit.ElementSelection {
			return &submit.ElementSelection{ID: id, Ranges: []array.Range{{First: 1, Last: 1}}, ByState: true}
		}

		retry := must(q.RetryElements(t.Context(), failed(), retries.PlanRequest{}))
		_, err := q.RetryElements(t.Context(), failed(), retries.PlanRequest{})

		if retried, ok := errors.AsType[*submit.RetriedError](err); !ok || retried.As != retry.ID() {
			t.Errorf("the second retry fails with %v, want a RetriedError that names %s", err, retry.ID())
		}
		q.wantRuns("b")
	})
}

func TestFanOutRetryAwaitsTheItemsOfItsRetriedSource(t *testing.T) {
	withoutMaster(t, func(t *testing.T, q *queue) {
		source := q.submit(task.Spec{Shell: "list"})
		q.finish(source, task.StatusDone, task.Attempt{Outcome: task.OutcomeDone})
		fanOut := q.submitArray(task.Spec{Shell: "use {}", After: []task.After{{Task: source, Each: task.EachItem}}}, "a", "b")
		q.failElements(fanOut, 2)

		as := must(q.retry(source, fanOut))

		if !q.task(as[1]).Spec.AwaitsItems() {
			t.Error("the retry has kept the old items")
		}
	})
}

// failElements records that all n elements of an array have failed, as a master would.
func (q *queue) failElements(id task.ID, n int) {
	progress := array.NewProgress(n)
	failed, _ := array.LetterOf(task.StatusFailed)
	progress.End(array.Range{Last: n - 1}, failed)
	counts := progress.Counts().Encode()
	must(q.session.Multi(q.t.Context(),
		coordinator.CreateOp(array.BlockPath(id, 0), progress.Block(0), coordinator.Persistent),
		coordinator.CreateOp(array.CountsPath(id), counts, coordinator.Persistent),
	))
	q.finish(id, task.StatusFailed, task.Attempt{Outcome: task.OutcomeFailed, Elements: counts})
}
