package proc

import (
	"fmt"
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

func TestOwnStatusIsCurrent(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	for _, mask := range []int{0o027, 0o077} {
		syscall.Umask(mask)
		if got, want := statusField(ownStatus(), "Umask"), fmt.Sprintf("%04o", mask); got != want {
			t.Errorf("umask = %q, want %q", got, want)
		}
	}
}
