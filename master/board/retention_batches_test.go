package board

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// At 10,000 tasks per second, minRetention decides when tasks move, instead of the count limit.
func TestBusyClusterArchivesFullBatches(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	b := s.b
	b.TasksListed(nil, 1)
	b.retention.maxCount, b.retention.maxAge = 10_000, time.Hour
	var next task.Seq
	for elapsed := time.Duration(0); elapsed < minRetention+time.Second; elapsed += time.Millisecond {
		b.Tick(s.clock.Add(elapsed))
		for range 10 {
			u := Unit{Task: next}
			b.end(u, b.add(u), task.StatusDone, b.clock.serviceNow())
			next++
		}
		if n := len(b.Outgoing()); n == retireBatch {
			return
		} else if n > 0 {
			t.Fatalf("the batch has %d tasks, want %d", n, retireBatch)
		}
	}
	t.Error("no task has moved")
}
