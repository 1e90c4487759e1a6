package submit_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// pipeline returns a workflow whose steps extract, transform and load run the given jobs in turn.
func pipeline(extract, transform, load string) task.Spec {
	return task.Spec{Workflow: &task.Workflow{Plan: []task.Step{
		{Name: "extract", Spec: job(extract)},
		{Name: "transform", Spec: job(transform), After: []task.StepAfter{{Step: 0}}},
		{Name: "load", Spec: job(load), After: []task.StepAfter{{Step: 1}}},
	}}}
}

// failedPipeline runs a pipeline whose step transform fails once.
func (q *queue) failedPipeline(ctx context.Context) (workflow task.ID, steps []*submit.Handle) {
	q.t.Helper()
	q.fail("transform")
	w, steps, err := q.client.SubmitWorkflow(ctx, pipeline("extract", "transform", "load"))
	check(q.t, err)
	q.wantRuns("extract", "transform")
	q.fail()
	return w.ID(), steps
}

func TestResumeRunsTaskAndItsSkippedDependents(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		q.fail("test")
		test := q.submit(after(q.submit(job("build")), job("test")))
		q.submit(after(test, job("deploy")))
		q.wantRuns("build", "test")
		q.fail()

		must(q.resume(test))

		q.wantRuns("test", "deploy")
		if as, err := q.resume(test); !errors.Is(err, submit.ErrSucceeded) {
			t.Errorf("a second resume = %v, %v, want %v", as, err, submit.ErrSucceeded)
		}
	})
}

func TestResumeOfWorkflowReusesSuccessfulSteps(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		w, steps := q.failedPipeline(t.Context())

		as := must(q.resume(steps[1].ID(), w)) // A step stands for its workflow.

		if len(as) != 1 {
			t.Fatalf("the new runs are %v, want one", as)
		}
		if again, err := q.resume(w); !errors.Is(err, submit.ErrNotEnded) {
			t.Errorf("a resume during the new run = %v, %v, want %v", again, err, submit.ErrNotEnded)
		}
		q.wantRuns("transform", "load")
		newest := must(q.Newest(t.Context(), []submit.Task{q.task(w)}))[0]
		if newest.ID != as[0] || newest.State != string(task.StatusDone) {
			t.Errorf("the newest run is %s in the state %s, want %s done", newest.ID, newest.State, as[0])
		}
	})
}

func TestDryRunPlansButSubmitsNothing(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		w, _ := q.failedPipeline(t.Context())

		h, plan, err := q.Workflow(t.Context(), w, retries.PlanRequest{DryRun: true})

		check(t, err)
		var actions []retries.Action
		for _, d := range plan {
			actions = append(actions, d.Action)
		}
		if want := []retries.Action{retries.ActionReuse, retries.ActionRun, retries.ActionRun}; h != nil || !slices.Equal(actions, want) {
			t.Errorf("the dry run returns the handle %v and the actions %v, want none and %v", h, actions, want)
		}
		q.wantRuns()
	})
}

func TestOnlyOwnerCorrectsSealedWorkflow(t *testing.T) {
	withCluster(t, func(t *testing.T, q *queue) {
		as := func(name string) context.Context {
			return caller.With(t.Context(), caller.Identity{Name: name, Verified: true})
		}
		w, _ := q.failedPipeline(as("alice"))
		correction := retries.PlanRequest{File: new(pipeline("extract", "corrected", "load"))}
		for _, other := range []context.Context{t.Context(), as("bob")} {
			if _, _, err := q.Workflow(other, w, correction); !errors.Is(err, submit.ErrNotAgain) {
				t.Errorf("a correction by %q fails with %v, want %v", caller.From(other).Name, err, submit.ErrNotAgain)
			}
		}

		h, _, err := q.Workflow(as("alice"), w, correction)

		check(t, err)
		q.wantRuns("corrected", "load")
		key := must(new(seal.KeyCache).Get(t.Context(), q.session))
		for _, step := range must(q.client.Steps(t.Context(), h.ID())) {
			if err := key.Verify(step.Spec); err != nil || step.Spec.Owner != "alice" {
				t.Errorf("the step %s has the owner %q and the seal error %v, want a valid seal of alice", step.Spec.Step, step.Spec.Owner, err)
			}
		}
	})
}
