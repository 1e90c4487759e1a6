package board

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

func TestElementsBehindAConcurrencyLimitAreWaiting(t *testing.T) {
	s := newArraySim(t, 1)
	s.spec.Array = &task.Array{Count: 5001, Together: 1}
	s.settle()
	s.settle()
	minutes := s.b.Minutes()
	for name, got := range map[string]int{
		"Counts": s.b.Counts().Waiting, "Queues": s.b.Queues()[0].Waiting, "Loads": s.b.Loads()[0].Waiting, "Minutes": minutes[len(minutes)-1].Waiting,
	} {
		if got != 5000 {
			t.Errorf("%s has %d waiting tasks, want 5000", name, got)
		}
	}
}

func TestEveryUnassignedElementIsCounted(t *testing.T) {
	const plainArrays = 2500
	b := boardWithWaitingTasks(1+plainArrays, func(i int) task.Spec {
		if i == 1 {
			return task.Spec{Shell: "true", Array: &task.Array{Count: 70}, After: []task.After{{Task: task.Seq(0).TaskID()}}}
		}
		return task.Spec{Shell: "true", Array: &task.Array{Count: 10}}
	})
	b.Tick(b.clock.now.Add(10 * time.Second))
	const want = 10 * plainArrays
	if c := b.Counts(); c.Waiting != want || c.Behind != 70 {
		t.Errorf("Counts = %+v, want %d waiting and 70 blocked", c, want)
	}
	if ready, pending := b.Loads()[0].Waiting, b.Queues()[0].Waiting; ready != want || pending != want+70 {
		t.Errorf("Loads has %d and Queues has %d waiting tasks, want %d and %d", ready, pending, want, want+70)
	}
}
