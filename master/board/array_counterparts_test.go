package board

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A release makes the master read an array's task again. If all elements are skipped and saved during that read, its
// answer does not show them, and no later event concerns the array.
func TestArrayEndsIfItsElementsAreSkippedDuringARead(t *testing.T) {
	s, u := newArraySim(t, 1), Unit{Task: 1}
	s.spec = task.Spec{Shell: "true", Array: &task.Array{Count: 3}, After: []task.After{{Task: task.Seq(0).TaskID(), Each: task.EachElement}}}
	if s.settle(); !s.b.HasBlockedElements(u) {
		t.Fatal("the elements do not wait for their counterparts")
	}

	s.b.units.setState(s.b.units.get(u), moving)
	s.b.MoveEnded(Move{Kind: Release, Unit: u, Bulk: true}, Done)
	s.runRound()
	slowRead, staleAnswer := s.questions[0], s.answer(s.questions[0])
	s.questions = nil
	s.b.UnblockElements(u, s.b.arrays.byTask[u.Task].generation, array.Range{Last: 2}, false)
	s.now = s.now.Add(time.Second)
	if s.settle(); array.ParseCounts(s.counts).Skipped != 3 {
		t.Fatalf("counts = %s, want 3 skipped elements", s.counts)
	}

	s.b.Answered(slowRead, staleAnswer)
	if s.settle(); s.status != task.StatusSkipped {
		t.Errorf("status = %q, want skipped", s.status)
	}
}
