package proc

import (
	"os/exec"
	"testing"
)

func TestBackgroundJobIsNotRememberedAsFilter(t *testing.T) {
	job := exec.Command("sleep", "600")
	if err := job.Start(); err != nil {
		t.Fatal(err)
	}
	defer job.Wait()
	defer job.Process.Kill()
	p, ok := Find(job.Process.Pid)
	if !ok {
		t.Fatal("the job is not running")
	}
	w := NewFilterWait(nil)
	w.filters = []Process{p} // the first scan ran before the job had replaced its stdin
	if w.Pending(func() []int { return []int{p.PID} }) || w.Unfinished() {
		t.Error("the job still counts as a filter")
	}
}
