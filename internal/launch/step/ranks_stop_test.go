package step

import (
	"os/exec"
	"syscall"
	"testing"
)

func TestFinishedRankDoesNotOwnAReusedPID(t *testing.T) {
	finished, other := exec.Command("true"), exec.CommandContext(t.Context(), "sleep", "1000")
	other.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := finished.Run(); err != nil {
		t.Fatal(err)
	}
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = other.Wait() })
	finished.Process.Pid = other.Process.Pid
	if (&process{cmd: finished}).hasGroup() || !(&process{cmd: other}).hasGroup() {
		t.Error("the group must belong only to the running process")
	}
}
