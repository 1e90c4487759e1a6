package board

import (
	"slices"
	"testing"
	"time"
)

func TestCancelOfWaitingHeldFinalAndUnknownTask(t *testing.T) {
	s := newSim(t)
	s.slots = 1
	s.begin()
	s.register("w1")
	heldTask := s.submit(simTask{})
	waitingTask := s.submit(simTask{})
	s.untilIdle()
	c1 := s.submit(simTask{control: "cancel", target: waitingTask})
	c2 := s.submit(simTask{control: "cancel", target: heldTask})
	s.untilIdle()
	c3 := s.submit(simTask{control: "cancel", target: heldTask})
	c4 := s.submit(simTask{control: "cancel", target: 4711})
	c5 := s.submit(simTask{control: "dance", target: heldTask})
	c6 := s.submit(simTask{control: "cancel", target: c1})
	s.untilIdle()
	for id, want := range map[seq]string{
		heldTask: "cancelled", waitingTask: "cancelled",
		c1: "done", c2: "done", c3: "done", c4: "failed", c5: "failed", c6: "failed",
	} {
		s.wantStatus(t, id, want)
	}
	if got := s.tasks[heldTask].attempts; !slices.Equal(got, []string{"cancelled"}) {
		t.Errorf("attempts of the cancelled running task = %q", got)
	}
	if got := s.tasks[waitingTask].ran; got != 0 {
		t.Errorf("the cancelled waiting task ran %d times", got)
	}
}

// Cancelled means over: a worker that knows how ends the unit, and the directive is carried
// out when it has, whoever is master then.
func TestCancelledUnitIsItsWorkersUntilItHasEnded(t *testing.T) {
	tests := []struct {
		name          string
		then          func(s *sim, id seq) // after the worker was told
		status, order string
		attempts      []string
	}{
		{"its worker ends it", func(s *sim, id seq) { s.report("w1", id, "cancelled", "cancelled") }, "cancelled", "done", []string{"cancelled"}},
		{"it has ended by itself", func(s *sim, id seq) { s.report("w1", id, "done", "done") }, "done", "failed", []string{"done"}},
		{"its worker dies", func(s *sim, _ seq) { s.kill("w1") }, "cancelled", "done", []string{"cancelled"}},
		{"in another term", func(s *sim, id seq) {
			s.b.StandBy()
			s.begin()
			s.untilIdle()
			s.report("w1", id, "cancelled", "cancelled")
		}, "cancelled", "done", []string{"cancelled"}},
		{"another term begins with a dead worker", func(s *sim, _ seq) {
			s.kill("w1")
			s.b = New(simLimits, s.clock)
			clear(s.read)
			s.begin()
		}, "cancelled", "done", []string{"cancelled"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newSim(t)
			s.begin()
			s.cancels["w1"], s.cancels["w2"] = true, true
			s.register("w1")
			id := s.submit(simTask{})
			s.untilIdle()
			s.register("w2")
			c := s.submit(simTask{control: "cancel", target: id})
			s.untilIdle()
			s.wantStatus(t, id, "")
			s.wantStatus(t, c, "")
			if counts := s.b.Counts(); counts.Assigned != 1 || counts.Cancelling != 1 {
				t.Errorf("counts = %+v, want one assigned, which is cancelling", counts)
			}
			tt.then(s, id)
			s.untilIdle()
			s.wantStatus(t, id, tt.status)
			s.wantStatus(t, c, tt.order)
			if got := s.tasks[id].attempts; !slices.Equal(got, tt.attempts) {
				t.Errorf("attempts = %q, want %q", got, tt.attempts)
			}
		})
	}
}

// A directive is found behind any number of waiting tasks.
func TestCancelDoesNotWaitForTheQueue(t *testing.T) {
	s := newSim(t)
	s.begin()
	for range 3000 {
		s.submit(simTask{})
	}
	s.untilIdle()
	target := s.submit(simTask{})
	c := s.submit(simTask{control: "cancel", target: target})
	s.untilIdle()
	s.wantStatus(t, c, "done")
	s.wantStatus(t, target, "cancelled")
}

// The listings come faster than anything is read.
func TestDirectiveIsNotForgottenAmongManyListings(t *testing.T) {
	s := newSim(t)
	s.begin()
	target := s.submit(simTask{})
	c := s.submit(simTask{control: "cancel", target: target})
	for range 3 * maxArrivals {
		s.submit(simTask{})
		s.hear()
	}
	if got := len(s.b.reads.arrivals); got > maxArrivals {
		t.Errorf("%d listings remembered, want at most %d", got, maxArrivals)
	}
	s.untilIdle()
	s.wantStatus(t, c, "done")
}

// Of a big /tasks only what is new is told at first, in the order of the numbers:
// a task whose number a person chose comes later.
func TestCancelOfATaskThatNoListingHadYet(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.hear()
	const chosen = seq(4711)
	s.tasks[chosen] = &simTask{}
	c := s.submit(simTask{control: "cancel", target: chosen})
	s.b.TasksAdded([]string{string(c.TaskID())})
	for range 10 {
		s.play()
		for _, q := range s.questions {
			s.b.Answered(q, s.answer(q))
		}
		for _, m := range s.sent {
			s.b.MoveEnded(m, s.execute(m, s.term))
		}
		s.questions, s.sent = nil, nil
	}
	s.wantStatus(t, c, "done")
	s.wantStatus(t, chosen, "cancelled")
}

// Many cancels at once have targets that must all be looked up first.
func TestManyCancelsAskOnceAboutEachTarget(t *testing.T) {
	s := newSim(t)
	s.slots = 1000
	s.begin()
	s.register("w1")
	const tasks = 500
	for range tasks {
		s.submit(simTask{})
	}
	s.untilIdle()
	s.clock = s.clock.Add(time.Hour / 2) // what is known of them is not fresh
	for target := range seq(tasks) {
		s.submit(simTask{control: "cancel", target: target + 1})
	}
	asked := 0
	for range 200 {
		s.play()
		asked += len(s.questions)
		s.step()
	}
	for target := range seq(tasks) {
		s.wantStatus(t, target+1, "cancelled")
	}
	if most := 2 * tasks; asked > most {
		t.Errorf("%d questions about %d cancels and as many targets, want at most %d", asked, tasks, most)
	}
}
