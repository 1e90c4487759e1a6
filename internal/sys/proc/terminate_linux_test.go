package proc

import (
	"os/exec"
	"syscall"
	"testing"
)

func TestTreeIncludesTheRootsOfEitherListing(t *testing.T) {
	for listing := 1; listing <= 2; listing++ {
		cmd := exec.CommandContext(t.Context(), "sleep", "30")
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		calls := 0
		tree := ReadTree(func() []int {
			if calls++; calls == listing {
				return []int{cmd.Process.Pid}
			}
			return nil
		})
		found := tree.Terminate(0)
		err := cmd.Wait()
		if len(found) != 1 || cmd.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGTERM {
			t.Errorf("listing %d: found %+v, and the process ended with %v; want one process and SIGTERM", listing, found, err)
		}
	}
}
