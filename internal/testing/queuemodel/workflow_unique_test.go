package queuemodel

import (
	"errors"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func TestUniqueWorkflowJoinsOnlyItsOwnWork(t *testing.T) {
	tests := []struct {
		name    string
		change  func(*task.Spec)
		differs bool
	}{
		{"identical", func(*task.Spec) {}, false},
		{"scheduled time", func(s *task.Spec) { s.ScheduledAt = time.Unix(1e9, 0).UTC() }, false},
		{"capabilities", func(s *task.Spec) { s.Requires = append(s.Requires, task.WordArray) }, false},
		{"parameter", func(s *task.Spec) { s.Workflow.Params = map[string]string{"day": "2"} }, true},
		{"argument", func(s *task.Spec) { s.Workflow.Plan[1].Spec.Payload = []byte("2") }, true},
		{"dependency", func(s *task.Spec) { s.Workflow.Plan[1].After = nil }, true},
		{"missing step", func(s *task.Spec) { s.Workflow.Plan = s.Workflow.Plan[:1] }, true},
	}
	newSpec := func() task.Spec {
		plan := []task.Step{step("build", task.Spec{Version: 2}), step("deploy", task.Spec{Version: 2, Held: true}, task.StepAfter{})}
		spec := task.Spec{Version: 2, Key: "k", Unique: true, Workflow: &task.Workflow{Params: map[string]string{"day": "1"}, Plan: plan}}
		return must(workflow.PrepareVersion2(spec, workflow.HookDefaults{}))
	}
	for run, isResumed := range map[string]bool{"first run": false, "resumed": true} {
		t.Run(run, func(t *testing.T) {
			inScene(t, func(s *scene) {
				holder := must(s.queue.SubmitWorkflow(s.ctx, newSpec())).ID
				s.expect(holder, "waiting", "build")
				if isResumed {
					s.control(ops.Cancel, holder)
					holder = s.resume(holder)
				}
				for _, tt := range tests {
					spec := newSpec()
					tt.change(&spec)
					got, err := s.queue.SubmitWorkflow(s.ctx, spec)
					if tt.differs && !errors.Is(err, submit.ErrKeyUsed) || !tt.differs && got.ID != holder {
						t.Errorf("%s: got %q and %v for the holder %s", tt.name, got.ID, err, holder)
					}
					if got, err := s.queue.SubmitWorkflow(submit.WithJoin(s.ctx), spec); got.ID != holder || !got.Joined {
						t.Errorf("%s with join: got %q and %v, want %s", tt.name, got.ID, err, holder)
					}
				}
			})
		})
	}
}

func TestUniqueChildWorkflowJoinsOnlyItsOwnTime(t *testing.T) {
	inScene(t, func(s *scene) {
		newSpec := func(spec task.Spec) task.Spec {
			spec.Version, spec.Workflow = 2, &task.Workflow{Plan: []task.Step{step("load", task.Spec{Version: 2, Held: true})}}
			return must(workflow.PrepareVersion2(spec, workflow.HookDefaults{}))
		}
		childOfDay := func(day int) task.Spec {
			parent := must(s.queue.SubmitWorkflow(s.ctx, newSpec(task.Spec{ScheduledAt: time.Date(1999, 1, day, 3, 0, 0, 0, time.UTC)})))
			return newSpec(task.Spec{Key: "load", Unique: true, Parent: parent.Steps[0].ID, Depth: 1})
		}
		holder := must(s.queue.SubmitWorkflow(s.ctx, childOfDay(5))).ID
		otherClient := childOfDay(6)
		otherClient.Requires = append(otherClient.Requires, task.WordArray)
		for name, spec := range map[string]task.Spec{"other day": childOfDay(6), "other day and capabilities": otherClient} {
			_, err := s.queue.SubmitWorkflow(s.ctx, spec)
			if used, ok := errors.AsType[*submit.KeyUsedError](err); !ok || used.Key != "load" || used.Task != holder {
				t.Errorf("%s: got %v, want a refusal that names %s", name, err, holder)
			}
			if got, err := s.queue.SubmitWorkflow(submit.WithJoin(s.ctx), spec); got.ID != holder {
				t.Errorf("%s with join: got %q and %v, want %s", name, got.ID, err, holder)
			}
		}
		for name, spec := range map[string]task.Spec{"same day": childOfDay(5), "no parent": newSpec(task.Spec{Key: "load", Unique: true})} {
			if got, err := s.queue.SubmitWorkflow(s.ctx, spec); got.ID != holder {
				t.Errorf("%s: got %q and %v, want %s", name, got.ID, err, holder)
			}
		}
	})
}
