package board

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// Small tasks keep arriving, and only one of a worker's two slots is free at a time. A task that
// needs both slots must run eventually.
func TestMultiSlotUnitIsNotStarved(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w")
	s.submit(simTask{})
	s.submit(simTask{})
	s.settle()
	wide := s.submit(simTask{needs: task.Amounts{task.CPUs: 2}})
	began := s.clock
	for n := 0; s.tasks[wide].ran == 0; n++ {
		if n > 100 {
			t.Fatal("the large task never runs")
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
		t.Errorf("the large task ran after %v, want slightly more than %v", took, reserveAfter)
	}
}

// An exclusive task runs alone, and small tasks that keep arriving do not starve it.
func TestExclusiveUnitRunsAlone(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w")
	s.submit(simTask{})
	s.submit(simTask{})
	s.settle()
	exclusive := s.submit(simTask{exclusive: true})
	for n := 0; s.tasks[exclusive].ran == 0; n++ {
		if n > 100 {
			t.Fatal("the exclusive task never runs")
		}
		s.submit(simTask{})
		s.report("w", slices.Min(slices.Collect(maps.Keys(s.assign["w"]))), "done", "done")
		s.clock = s.clock.Add(time.Second)
		s.settle()
	}
	s.submit(simTask{})
	s.settle()
	if n := len(s.assign["w"]); n != 1 {
		t.Errorf("the worker has %d tasks, want only the exclusive task", n)
	}
}

// Short tasks are prefetched, but a task that needs a license resource cannot be. That task must
// nevertheless get one of the next free slots.
func TestPrefetchDoesNotStarveTaskWithResources(t *testing.T) {
	s := newSim(t)
	s.offers["w"] = offer{commands: true, amounts: task.Amounts{"license": 1}}
	s.startTerm()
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
	t.Errorf("the task is starved by younger tasks; the worker holds %d", len(s.assign["w"]))
}

// Small tasks keep arriving, and slots are plentiful. A task that needs the worker's whole supply
// of another resource must run eventually, and tasks that do not need that resource must never
// wait.
func TestLargeResourceRequestIsNotStarved(t *testing.T) {
	for _, name := range []string{task.Memory, "license"} {
		s := newSim(t)
		s.slots = 8
		s.offers["w"] = offer{commands: true, amounts: task.Amounts{name: 4}}
		s.startTerm()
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
				t.Fatalf("%s: the large task never runs", name)
			}
			s.submit(small)
			other := s.submit(simTask{})
			s.settle()
			if s.tasks[other].ran == 0 {
				t.Fatalf("%s: after %v, a task without requirements is waiting", name, s.clock.Sub(began))
			}
			s.report("w", other, "done", "done")
			if held := slices.Sorted(maps.Keys(s.assign["w"])); len(held) > 0 {
				s.report("w", held[0], "done", "done")
			}
			s.settle()
			s.clock = s.clock.Add(time.Second)
		}
		if took := s.clock.Sub(began); took < reserveAfter || took > reserveAfter+6*time.Second {
			t.Errorf("%s: the large task ran after %v, want slightly more than %v", name, took, reserveAfter)
		}
	}
}
