package queuemodel

import (
	"errors"
	"testing"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func (s *scene) resumeWith(id task.ID, how retries.PlanRequest) (next task.ID, refusal error) {
	must(0, s.queue.Repair(s.ctx, []task.ID{id}, how, func(r ops.Rerun, err error) { next, refusal = r.As.ID, err }))
	return next, refusal
}

func fileOf(plan ...task.Step) *task.Spec {
	return new(must(workflow.Prepare(task.Spec{Workflow: &task.Workflow{Plan: plan}})))
}

func TestRetryOfAnOldStepUsesTheNewestRun(t *testing.T) {
	inScene(t, func(s *scene) {
		s.set(`"old"`)
		w := s.submit(task.Spec{}, step("extract", task.Spec{}), step("load", task.Spec{}, task.StepAfter{}))
		s.expect(w.ID, "done", "extract load")
		expectRefusal := func(when string, want error) {
			if _, err := ops.RetryOne(s.ctx, s.queue, w.Steps[1].ID); !errors.Is(err, want) {
				t.Errorf("the retry returned %v %s, want %v", err, when, want)
			}
		}
		s.set(`"new"`)
		next := must(s.resumeWith(w.ID, retries.PlanRequest{From: []string{"extract"}}))
		expectRefusal("during the resume", submit.ErrNotEnded)
		s.expect(next, "done", "extract load")
		retry := must(ops.RetryOne(s.ctx, s.queue, w.Steps[1].ID)).ID
		s.expect(retry, "done", "load")
		got := must(s.queue.Lookup(s.ctx, []task.ID{retry}))[0].Spec.After[0].Task
		if want := must(ops.FindStep(s.ctx, s.queue, next, "extract")); got != want {
			t.Errorf("the retry read %s, want %s", got, want)
		}

		s.set(`"newest"`)
		renamed := fileOf(step("extract", task.Spec{}), step("store", task.Spec{}, task.StepAfter{}))
		s.expect(must(s.resumeWith(w.ID, retries.PlanRequest{From: []string{"extract"}, File: renamed})), "done", "extract store")
		expectRefusal("after the step was dropped", submit.ErrNotAgain)
	})
}

func TestRetryOfOldElementsIsRefusedIfTheListHasChanged(t *testing.T) {
	inScene(t, func(s *scene) {
		s.set(`["a"]`)
		w := s.submit(task.Spec{}, step("list", task.Spec{}), step("load", task.Spec{}, task.StepAfter{Each: task.EachItem}))
		s.expect(w.ID, "done", "list load")
		for _, tt := range []struct {
			list string
			want error
		}{{`["a"]`, nil}, {`["x"]`, submit.ErrNotAgain}} {
			s.set(tt.list)
			s.expect(must(s.resumeWith(w.ID, retries.PlanRequest{From: []string{"list"}})), "done", "list load")
			old := must(s.queue.Select(s.ctx, w.Steps[1].ID))
			retry, err := s.queue.RetryElements(s.ctx, old, retries.PlanRequest{})
			if !errors.Is(err, tt.want) {
				t.Errorf("with the list %s, the retry returned %v, want %v", tt.list, err, tt.want)
			}
			if err == nil {
				s.expect(retry.ID, "done", "load")
			}
		}
	})
}

func TestNewestRunFollowsTheResumeOfASuccessfulRun(t *testing.T) {
	inScene(t, func(s *scene) {
		w := s.submit(task.Spec{}, step("extract", task.Spec{}), step("load", task.Spec{}, task.StepAfter{}))
		s.expect(w.ID, "done", "extract load")
		for _, broken := range []string{"load", "", "load"} {
			s.set("", broken)
			next := must(s.resumeWith(w.ID, retries.PlanRequest{From: []string{"load"}}))
			must(s.queue.Wait(s.ctx, ops.Ref{ID: next}))
			for id, want := range map[task.ID]task.ID{
				w.ID:          next,
				w.Steps[0].ID: w.Steps[0].ID,
				w.Steps[1].ID: must(ops.FindStep(s.ctx, s.queue, next, "load")),
			} {
				if got := must(ops.NewestRun(s.ctx, s.queue, id)); got != want {
					t.Errorf("the newest run of %s is %s, want %s", id, got, want)
				}
			}
		}
	})
}
