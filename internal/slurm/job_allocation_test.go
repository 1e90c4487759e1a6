package slurm

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func TestSacctPrintsNoDefaultsForADroppedSpec(t *testing.T) {
	now := time.Now()
	o, _ := ParseOptions(SacctOptions, []string{"-nXPj0", "-o", "state,alloccpus,nnodes,cputimeraw,timelimit,reqmem,alloctres,reqtres"})
	s, err := NewSacct(o, "me", "", now)
	old := ops.NewTask(submit.Task{State: "done", SpecGone: true, Ended: now, Last: task.Attempt{Worker: "w", Started: now}}, now)
	if got, want := s.Format([]Job{NewJob(&old)}, now), "COMPLETED|||||||\n"; err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
