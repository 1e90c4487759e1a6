package board

import (
	"fmt"
	"testing"

	"github.com/mwqueue/mw/task"
)

// Counts, not times: what a task costs does not grow with the classes that no worker could run.
// Those for which a worker only has no room now are looked at when it has more.
func TestClassesThatCannotBePlacedCostLittle(t *testing.T) {
	s := newSim(t)
	s.offers["w1"] = offer{commands: true, amounts: task.Amounts{"license": 1}}
	s.begin()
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
		t.Errorf("while 21 tasks ran, a worker was looked at %d times for classes that were blocked, want at most %d", got, 21*2*needy)
	}
}
