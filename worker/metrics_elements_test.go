package worker

import (
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestWorkerLeavesLostElementsToMasterMetrics(t *testing.T) {
	var s stats
	for status, want := range map[task.Status]int{task.StatusFailed: 1, task.StatusLost: 0, task.StatusDead: 0} {
		s.observeElementEnd(&task.Spec{}, &task.Attempt{}, status)
		if got := s.forSpec(&task.Spec{}).ended[status]; got != want {
			t.Errorf("%s: counted %d, want %d", status, got, want)
		}
	}
}
