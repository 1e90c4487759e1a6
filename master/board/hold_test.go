package board

import (
	"maps"
	"slices"
	"testing"

	"github.com/mwqueue/mw/task"
)

// releaseAll asks for the release of all that is held.
func (s *sim) releaseAll() {
	for _, id := range slices.Sorted(maps.Keys(s.tasks)) {
		if s.tasks[id].hold.held {
			s.submit(simTask{control: task.ControlRelease, target: id})
		}
	}
}

// What is held goes to no worker, whoever is master, and runs once it is released.
func TestHeldTaskWaitsForItsRelease(t *testing.T) {
	tests := []struct {
		name string
		then func(s *sim)
	}{
		{"one master", func(*sim) {}},
		{"a standby takes over", func(s *sim) { s.b.StandBy(); s.begin() }},
		{"a master starts cold", func(s *sim) { s.b = New(simLimits, s.clock); clear(s.read); s.begin() }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newSim(t)
			s.begin()
			submitted := s.submit(simTask{hold: hold{held: true}})
			waits := s.submit(simTask{})
			s.submit(simTask{control: task.ControlHold, target: waits})
			free := s.submit(simTask{})
			s.untilIdle()
			tt.then(s)
			s.register("w1")
			s.finishAll()
			s.wantStatus(t, submitted, "")
			s.wantStatus(t, waits, "")
			s.wantStatus(t, free, "done")
			if c := s.b.Counts(); c.Held != 2 || c.Waiting != 0 {
				t.Errorf("counts = %+v, want two held and none waiting", c)
			}
			s.releaseAll()
			s.finishAll()
			s.wantStatus(t, submitted, "done")
			s.wantStatus(t, waits, "done")
		})
	}
}

// A standby has seen a task held. The master releases it, and is gone.
func TestReleaseBeforeATakeoverCounts(t *testing.T) {
	s := newSim(t)
	s.begin()
	id := s.submit(simTask{hold: hold{held: true}})
	s.untilIdle()
	s.b.StandBy()
	s.tasks[id].hold = hold{hasZnode: true}
	s.begin()
	s.register("w1")
	s.finishAll()
	s.wantStatus(t, id, "done")
}

// A hold does not stop what runs. If that comes back, it waits.
func TestHoldOfARunningTask(t *testing.T) {
	tests := []struct {
		name   string
		then   func(s *sim, id seq)
		status string // without a release
	}{
		{"it ends", func(s *sim, id seq) { s.report("w1", id, "done", "done") }, "done"},
		{"it is interrupted", func(s *sim, id seq) { s.report("w1", id, "interrupted", "") }, ""},
		{"its worker dies", func(s *sim, _ seq) { s.kill("w1") }, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newSim(t)
			s.begin()
			s.register("w1")
			id := s.submit(simTask{})
			s.untilIdle()
			s.register("w2")
			order := s.submit(simTask{control: task.ControlHold, target: id})
			s.untilIdle()
			s.wantStatus(t, order, "done")
			if w := s.workerWith(id); w != "w1" {
				t.Fatalf("%q has the task, want w1", w)
			}
			tt.then(s, id)
			s.finishAll()
			s.wantStatus(t, id, tt.status)
			s.releaseAll()
			s.finishAll()
			if s.tasks[id].status != "done" {
				t.Errorf("released, it is %q", s.tasks[id].status)
			}
		})
	}
}

// A master that takes over has not read what runs. It can hold that all the same, also if it was
// held and released before.
func TestHoldOfWhatAnEarlierTermReleased(t *testing.T) {
	s := newSim(t)
	s.begin()
	id := s.submit(simTask{hold: hold{hasZnode: true}})
	s.submit(simTask{}) // beside it; what is alone is read
	s.register("w1")
	s.untilIdle()
	s.b.StandBy()
	s.begin()
	order := s.submit(simTask{control: task.ControlHold, target: id})
	s.settle()
	s.wantStatus(t, order, "done")
	if !s.tasks[id].hold.held || s.workerWith(id) != "w1" {
		t.Errorf("held: %v, with %q; want it held, with w1", s.tasks[id].hold.held, s.workerWith(id))
	}
}

// A held task can be cancelled, and what has ended cannot be held.
func TestHeldTaskIsCancelled(t *testing.T) {
	s := newSim(t)
	s.begin()
	id := s.submit(simTask{hold: hold{held: true}})
	s.submit(simTask{control: task.ControlCancel, target: id})
	s.untilIdle()
	s.wantStatus(t, id, "cancelled")
	late := s.submit(simTask{control: task.ControlHold, target: id})
	s.untilIdle()
	s.wantStatus(t, late, "failed")
}
