package board

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/mwqueue/mw/task"
)

// The test compares a readyQueue with a sorted slice.
func TestReadyQueueStaysSorted(t *testing.T) {
	skipIfShort(t)
	rapid.Check(t, func(t *rapid.T) {
		var l readyQueue
		var model []seq
		never := func(Unit, *readyQueue) bool { return false }
		t.Repeat(map[string]func(*rapid.T){
			"join": func(t *rapid.T) {
				for _, s := range rapid.SliceOfN(rapid.Uint32Range(0, 50), 1, 5).Draw(t, "tasks") {
					l.add(Unit{Task: seq(s)})
					model = append(model, seq(s))
				}
				l.sort()
				slices.Sort(model)
			},
			"next": func(t *rapid.T) {
				at := l.cursor
				s, ok := l.next(rapid.IntRange(0, 10).Draw(t, "limit"))
				if ok && s.Task != model[at] {
					t.Fatalf("next = %v, want %d", s, model[at])
				}
			},
			"leave": func(t *rapid.T) {
				if ok := l.trim(never); ok != (len(model) > 0) {
					t.Fatalf("trim = %v with %v", ok, model)
				} else if ok {
					l.drop(1)
					model = model[1:]
				}
			},
			"": func(t *rapid.T) {
				if !slices.Equal(l.units, model) {
					t.Fatalf("line = %v, want %v", l.units, model)
				}
				if l.cursor > len(l.units) {
					t.Fatalf("cursor %d beyond %d", l.cursor, len(l.units))
				}
			},
		})
	})
}

func TestReadyQueueRewindsCursorOnInsert(t *testing.T) {
	l := readyQueue{units: []seq{10, 20, 30}}
	l.next(3)
	l.next(3)
	l.add(Unit{Task: 15})
	l.sort()
	if s, ok := l.next(4); !ok || s != (Unit{Task: 15}) {
		t.Errorf("next = %v, %v, want 15", s, ok)
	}
}

// The cost per task must not grow with the number of classes for which no worker is eligible.
// Classes that merely lack capacity are rechecked when a worker's capacity grows. The test counts
// these checks instead of measuring time.
func TestClassesThatCannotBePlacedCostLittle(t *testing.T) {
	s := newSim(t)
	s.offers["w1"] = offer{commands: true, amounts: task.Amounts{"license": 1}}
	s.startTerm()
	s.register("w1")
	first := s.submit(simTask{needs: task.Amounts{"license": 1}})
	for n := range 200 {
		s.submit(simTask{on: map[string]string{"rack": fmt.Sprint(n)}})
	}
	const needy = 10
	for n := range needy {
		s.submit(simTask{needs: task.Amounts{"license": 1}, priority: -n})
	}
	s.untilIdle()
	run := func(id seq) {
		s.t.Helper()
		s.settle()
		if s.workerWith(id) != "w1" {
			t.Fatalf("w1 has %v, want %d", s.assign["w1"], id)
		}
		s.report("w1", id, "done", "done")
		s.settle()
	}
	before := s.b.ready.unblockChecks
	for range 20 {
		run(s.submit(simTask{}))
	}
	run(first)
	if got := s.b.ready.unblockChecks - before; got < needy || got > 21*2*needy {
		t.Errorf("got %d checks of blocked classes while 21 tasks ran, want at most %d", got, 21*2*needy)
	}
}

func TestPlaceInTheQueue(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	first := s.submit(simTask{})
	other := s.submit(simTask{queue: "gpu"})
	second := s.submit(simTask{})
	urgent := s.submit(simTask{priority: 1})
	held := s.submit(simTask{hold: hold{held: true}})
	last := s.submit(simTask{})
	s.untilIdle()
	for id, want := range map[seq]int{urgent: 0, first: 1, second: 2, last: 3, other: 0, held: -1, 4711: -1} {
		if got := s.b.Place(Unit{Task: id}).Before; got != want {
			t.Errorf("%d tasks precede %d, want %d", got, id, want)
		}
	}
	if got, want := s.b.Place(Unit{Task: last}).Next, []task.ID{urgent.TaskID(), first.TaskID(), second.TaskID()}; !slices.Equal(got, want) {
		t.Errorf("the last task is preceded by %v, want %v", got, want)
	}
}
