package board

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// Small tasks keep coming, and one slot is free at a time. What takes both runs all the same.
func TestWideUnitIsNotStarved(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.register("w")
	s.submit(simTask{})
	s.submit(simTask{})
	s.settle()
	wide := s.submit(simTask{needs: task.Amounts{task.CPUs: 2}})
	began := s.clock
	for n := 0; s.tasks[wide].ran == 0; n++ {
		if n > 100 {
			t.Fatal("it never runs")
		}
		s.submit(simTask{})
		s.settle()
		if held := slices.Sorted(maps.Keys(s.assign["w"])); len(held) > 0 {
			s.report("w", held[0], "done", "done")
		}
		s.settle()
		s.clock = s.clock.Add(time.Second)
	}
	if took := s.clock.Sub(began); took < reserveAfter || took > reserveAfter+5*time.Second {
		t.Errorf("it runs after %v, want %v and a little", took, reserveAfter)
	}
}

// Short tasks are assigned before a slot is free. What needs a license is not, and gets one of the
// next slots all the same.
func TestShortTasksLeaveASlotForNeeds(t *testing.T) {
	s := newSim(t)
	s.offers["w"] = offer{commands: true, amounts: task.Amounts{"license": 1}}
	s.begin()
	s.register("w")
	for range 20 {
		s.submit(simTask{})
	}
	needy := s.submit(simTask{needs: task.Amounts{"license": 1}})
	for range 100 {
		s.submit(simTask{})
	}
	for range 50 {
		s.settle()
		if s.tasks[needy].ran > 0 {
			return
		}
		s.report("w", slices.Sorted(maps.Keys(s.assign["w"]))[0], "done", "done")
		s.clock = s.clock.Add(time.Millisecond)
	}
	t.Errorf("it waits while younger ones run: %d are with the worker", len(s.assign["w"]))
}

// A worker is not kept for ever from what could run at once.
func TestReservationIsGivenUp(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.register("w")
	s.submit(simTask{}) // never ends
	s.settle()
	s.submit(simTask{needs: task.Amounts{task.CPUs: 2}})
	s.clock = s.clock.Add(reserveAfter)
	s.settle()
	small := s.submit(simTask{})
	s.settle()
	if s.tasks[small].ran != 0 {
		t.Error("the slot is not reserved")
	}
	s.clock = s.clock.Add(reserveAfter)
	s.settle()
	if s.tasks[small].ran != 1 {
		t.Error("the reservation is not given up")
	}
}

// Small tasks keep coming, and there is a slot for each. One that needs much of something else
// runs all the same, and others have what it leaves meanwhile.
func TestWhatNeedsMuchIsNotStarved(t *testing.T) {
	for _, name := range []string{task.Memory, "license"} {
		s := newSim(t)
		s.slots = 8
		s.offers["w"] = offer{commands: true, amounts: task.Amounts{name: 4}}
		s.begin()
		s.register("w")
		small := simTask{needs: task.Amounts{name: 1}}
		for range 4 {
			s.submit(small)
		}
		s.settle()
		large := s.submit(simTask{needs: task.Amounts{name: 4}})
		began := s.clock
		for n := 0; s.tasks[large].ran == 0; n++ {
			if n > 100 {
				t.Fatalf("%s: it never runs", name)
			}
			s.submit(small)
			other := s.submit(simTask{})
			s.settle()
			if s.tasks[other].ran == 0 {
				t.Fatalf("%s: after %v, what needs none of it waits", name, s.clock.Sub(began))
			}
			s.report("w", other, "done", "done")
			if held := slices.Sorted(maps.Keys(s.assign["w"])); len(held) > 0 {
				s.report("w", held[0], "done", "done")
			}
			s.settle()
			s.clock = s.clock.Add(time.Second)
		}
		if took := s.clock.Sub(began); took < reserveAfter || took > reserveAfter+6*time.Second {
			t.Errorf("%s: it runs after %v, want %v and a little", name, took, reserveAfter)
		}
	}
}

// After a reservation was in vain there is a pause, also if no worker could have the task for a moment.
func TestPauseAfterReservationLasts(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.register("w")
	s.submit(simTask{}) // never ends
	s.settle()
	wide := s.submit(simTask{needs: task.Amounts{task.CPUs: 2}})
	s.clock = s.clock.Add(reserveAfter)
	s.settle()
	held := s.submit(simTask{})
	s.settle()
	if other, worker := s.b.reservation.blocker(s.b.units.classOf(Unit{Task: held}), &s.b.ready, &s.b.workers); other.Task != wide || worker != "w" {
		t.Errorf("%d waits for %v on %q, want %d on w", held, other, worker, wide)
	}
	s.clock = s.clock.Add(reserveAfter)
	s.settle() // given up: the small one runs
	s.drained["w"] = true
	s.settle()
	s.report("w", held, "done", "done")
	s.drained["w"] = false
	small := s.submit(simTask{})
	s.settle()
	if other, _ := s.b.reservation.blocker(s.b.units.classOf(Unit{Task: small}), &s.b.ready, &s.b.workers); s.tasks[small].ran != 1 {
		t.Errorf("the worker is reserved for %v again during the pause", other)
	}
}
