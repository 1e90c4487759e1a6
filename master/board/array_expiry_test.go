package board

import (
	"testing"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A worker reports an element as cancelled if the master orders it to stop. The array would then end
// as cancelled, which triggers no failure hook.
func TestExpiryLeavesRunningElementsToTheirWorker(t *testing.T) {
	s := newArraySim(t, 1)
	s.spec.Array = &task.Array{Count: 4, Together: 1}
	s.settle()
	u := Unit{Task: 1}
	s.b.arrays.markDirty(u).addEndRequest(endRequest{unit: allElements(u), letter: array.Expired})
	s.settle()
	if len(s.lists["w1"]) != 1 || len(s.orders["w1"]) > 0 {
		t.Errorf("the worker has the ranges %v and the orders %v, want one range and no order", s.lists["w1"], s.orders["w1"])
	}
	if c := array.ParseCounts(s.counts); c.Expired != 4 {
		t.Errorf("counts = %+v, want 4 expired elements", c)
	}
}
