package board

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"
)

// stormy is a queue of which half of the workers are about to die: all slots are taken, and other
// tasks wait.
func stormy(t testing.TB, workers, slots int) *sim {
	s := newSim(t)
	s.slots = slots
	s.begin()
	for n := range workers {
		s.register(fmt.Sprint("w", n))
	}
	for range workers * slots {
		s.submit(simTask{})
	}
	for s.b.units.count[assigned] < workers*slots {
		s.step()
	}
	for range workers * slots / 2 {
		s.submit(simTask{})
	}
	s.settle()
	s.stormy = true
	return s
}

// storm kills every other worker in one moment, and returns what they had, the oldest first.
func (s *sim) storm() (lost []seq) {
	for n, w := range slices.Sorted(maps.Keys(s.workers)) {
		if n%2 == 0 {
			for _, id := range slices.Sorted(maps.Keys(s.assign[w])) {
				s.start(w, id)
				lost = append(lost, id)
			}
			s.die(w)
		}
	}
	slices.Sort(lost)
	return lost
}

// Half of the workers go at once. What they had comes back as the others have room for it, in the
// order it had, and before what is younger.
func TestStorm(t *testing.T) {
	s := stormy(t, 40, 5)
	lost := s.storm()
	var order []seq
	began := make(map[seq]int)
	for _, id := range lost {
		began[id] = s.tasks[id].ran
	}
	for round := 0; len(order) < len(lost); round++ {
		if round > 1000 {
			t.Fatalf("%d of %d run again", len(order), len(lost))
		}
		s.settle()
		var came []seq
		for _, id := range lost {
			if s.tasks[id].ran > began[id] && !slices.Contains(order, id) {
				came = append(came, id)
			}
		}
		order = append(order, came...)
		for _, w := range slices.Sorted(maps.Keys(s.workers)) { // one task of each worker ends
			if held := slices.Sorted(maps.Keys(s.assign[w])); len(held) > 0 {
				s.report(w, held[0], "done", "done")
			}
		}
		s.clock = s.clock.Add(time.Second)
	}
	if !slices.Equal(order, lost) {
		t.Errorf("they run again in the order %v, want %v", order, lost)
	}
}

// Tasks survive several storms, and still run side by side: that many workers died at once says
// nothing about them.
func TestStormsMakeNoSuspects(t *testing.T) {
	s := stormy(t, 64, 2)
	for range 2 {
		lost := s.storm()
		s.settle()
		for _, w := range slices.Sorted(maps.Keys(s.workers)) {
			for _, id := range slices.Sorted(maps.Keys(s.assign[w])) {
				s.report(w, id, "done", "done") // so that there is room for what was lost
			}
		}
		s.clock = s.clock.Add(time.Minute)
		s.settle()
		if got := s.tasks[lost[0]].ran; got < 2 {
			t.Fatalf("%d ran %d times", lost[0], got)
		}
	}
	most := 0
	for w := range s.workers {
		if !s.dead[w] {
			most += s.slots
		}
	}
	if got := s.b.units.count[assigned]; got != most {
		t.Errorf("%d tasks run, want %d", got, most)
	}
	for u, r := range s.b.units.all() {
		if r.isSuspect() {
			t.Fatalf("%d is a suspect", u.Task)
		}
	}
}
