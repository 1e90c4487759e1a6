package proc

import (
	"os/exec"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func TestHadHandler(t *testing.T) {
	for line, want := range map[string]bool{
		"true":                      false,
		"trap 'exit 0' 15; kill $$": true,
		"trap : TERM SEGV QUIT":     false,
	} {
		cmd := exec.Command("sh", "-c", line)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		for err := error(unix.EINTR); err == unix.EINTR; {
			err = unix.Waitid(unix.P_PID, cmd.Process.Pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil)
		}
		if got := HadHandler(cmd.Process.Pid, syscall.SIGTERM); got != want {
			t.Errorf("%s: got %v, want %v", line, got, want)
		}
		_ = cmd.Wait()
	}
}
