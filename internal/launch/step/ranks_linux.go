package step

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// rankAttributes gives a rank its own process group, and makes it die with its parent.
func rankAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// adoptOrphans makes this process a subreaper, and reports whether that has succeeded.
func adoptOrphans() bool { return unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == nil }
