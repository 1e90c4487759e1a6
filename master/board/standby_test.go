package board

import (
	"testing"
	"time"
)

func TestStandbyLearnsWhatIsFinal(t *testing.T) {
	s := newSim(t)
	for range 500 {
		s.submit(simTask{status: "done", since: s.clock, attempts: []string{"done"}})
	}
	for range 1000 {
		s.submit(simTask{})
	}
	s.b.StandBy()
	questions := 0
	for range 500 {
		s.b.Tick(s.clock)
		s.hear()
		for _, q := range s.b.Questions() {
			questions++
			s.b.Answered(q, s.answer(q))
		}
		s.clock = s.clock.Add(20 * time.Millisecond)
	}
	if got := s.b.units.count[ended]; got != 500 {
		t.Errorf("the standby knows %d final tasks, want 500", got)
	}
	if n := s.b.classes.all[unread].pending; n > 0 {
		t.Errorf("the standby has not read the specs of %d tasks", n)
	}
	if most := 500 + 1000 + 20*(warmupWaiting+backgroundThreshold); questions > most {
		t.Errorf("%d questions, want at most %d", questions, most)
	}
	s.begin()
	s.register("w1")
	s.told["workers"], s.told["assign"] = s.list("workers"), s.list("assign")
	s.tell("workers")
	s.tell("assign")
	for range 3 {
		s.step()
	}
	if got := len(s.assign["w1"]); got == 0 {
		t.Error("nothing assigned three rounds after the takeover")
	}
}

// A task was cancelled just before the term began. It waits for a worker that never comes,
// as far as the standby knew.
func TestWhatEndedBeforeTheTermIsDeletedWithoutAWorkerForIt(t *testing.T) {
	s := newSim(t)
	s.register("w1")
	var ids []seq
	for range 5 {
		ids = append(ids, s.submit(simTask{requires: []string{"a"}}))
	}
	s.untilIdle() // standing by
	s.tasks[ids[3]].status, s.tasks[ids[3]].since = "cancelled", s.clock
	s.begin()
	s.untilIdle()
	s.clock = s.clock.Add(simLimits.Retention)
	s.untilIdle()
	if s.tasks[ids[3]] != nil || len(s.tasks) != 4 {
		t.Errorf("%d tasks are left, want all but the cancelled one", len(s.tasks))
	}
}
