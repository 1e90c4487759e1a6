package worker

import (
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestWorkerCountsAttemptsWithWarnings(t *testing.T) {
	var s stats
	spec, warned := &task.Spec{Name: "load"}, &task.Attempt{Warning: "the result may be incomplete"}
	s.observeEnd(spec, &task.Attempt{}, task.StatusDone)
	s.observeEnd(spec, warned, task.StatusDone)
	s.observeEnd(spec, warned, "")
	s.observeElementEnd(spec, warned, task.StatusDone)
	if got := s.forSpec(spec).warned; got != 3 {
		t.Errorf("counted %d warnings, want 3", got)
	}
}

func TestWorkerLeavesLostElementsToMasterMetrics(t *testing.T) {
	var s stats
	for status, want := range map[task.Status]int{task.StatusFailed: 1, task.StatusLost: 0, task.StatusDead: 0} {
		s.observeElementEnd(&task.Spec{}, &task.Attempt{}, status)
		if got := s.forSpec(&task.Spec{}).ended[status]; got != want {
			t.Errorf("%s: counted %d, want %d", status, got, want)
		}
	}
}
