package queuemodel

import (
	"errors"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// release returns the errors that the release of several tasks has reported.
func (s *scene) release(targets ops.Targets) (reported error) {
	err := s.queue.Control(s.ctx, ops.Release, targets, func(_ task.ID, err error) { reported = errors.Join(reported, err) })
	return errors.Join(err, reported)
}

// releaseInBulk sends one request to the master, without the checks of package ops.
func (s *scene) releaseInBulk(ids ...task.ID) (reported error) {
	client := must(submit.Open(submit.Config{Coordinator: s.service}))
	defer client.Close()
	err := client.ReleaseMany(s.ctx, ids, func(_ task.ID, err error) { reported = errors.Join(reported, err) })
	return errors.Join(err, reported)
}

func TestGateOpensOnlyByName(t *testing.T) {
	tests := map[string]func(s *scene, workflow, gate task.ID) error{
		"workflow": func(s *scene, workflow, _ task.ID) error { return s.release(ops.Targets{IDs: []task.ID{workflow}}) },
		"second release": func(s *scene, workflow, _ task.ID) error {
			s.control(ops.Hold, workflow)
			s.control(ops.Release, workflow)
			return s.release(ops.Targets{IDs: []task.ID{workflow}})
		},
		"second release after a failover": func(s *scene, workflow, _ task.ID) error {
			s.control(ops.Hold, workflow)
			s.failOver()
			s.control(ops.Release, workflow)
			s.failOver()
			return s.release(ops.Targets{IDs: []task.ID{workflow}})
		},
		"filter with one match": func(s *scene, _, gate task.ID) error {
			return s.release(ops.Targets{IDs: []task.ID{gate}, Matched: true})
		},
		"filter after a hold": func(s *scene, workflow, gate task.ID) error {
			s.control(ops.Hold, gate)
			s.control(ops.Hold, workflow)
			return s.release(ops.Targets{IDs: []task.ID{gate, workflow}, Matched: true})
		},
		"bulk request": func(s *scene, workflow, gate task.ID) error {
			s.control(ops.Hold, gate)
			return s.releaseInBulk(gate, workflow)
		},
		"bulk request after a failover": func(s *scene, workflow, gate task.ID) error {
			s.failOver()
			return s.releaseInBulk(gate, workflow)
		},
	}
	for name, release := range tests {
		for run, isResumed := range map[string]bool{"first run": false, "resumed": true} {
			t.Run(name+"/"+run, func(t *testing.T) {
				inScene(t, func(s *scene) {
					id := s.submit(task.Spec{Held: true}, step("build", task.Spec{}), step("deploy", task.Spec{Held: true}, task.StepAfter{})).ID
					if isResumed {
						s.control(ops.Cancel, id)
						id = s.resume(id)
					}
					s.expect(id, "held", "")
					s.control(ops.Release, id)
					s.expect(id, "waiting", "build")
					gate := must(ops.FindStep(s.ctx, s.queue, id, "deploy"))
					if err := release(s, id, gate); !errors.Is(err, submit.ErrGate) {
						t.Errorf("got %v, want %v", err, submit.ErrGate)
					}
					s.expect(id, "waiting", "")
					s.control(ops.Release, gate)
					s.expect(id, "done", "deploy")
				})
			})
		}
	}
}

func TestFilterHoldsAndReleasesWorkflowWithItsSteps(t *testing.T) {
	inScene(t, func(s *scene) {
		w := s.submit(task.Spec{}, step("build", task.Spec{}), step("deploy", task.Spec{Held: true}, task.StepAfter{}))
		advance(time.Second)
		s.control(ops.Release, w.Steps[1].ID)
		matched := ops.Targets{IDs: []task.ID{w.ID}, Matched: true}
		if err := s.queue.Control(s.ctx, ops.Hold, matched, func(task.ID, error) {}); err != nil {
			t.Fatal(err)
		}
		s.expect(w.ID, "held", "build")
		if err := s.release(matched); err != nil {
			t.Fatal(err)
		}
		s.expect(w.ID, "done", "deploy")
	})
}
