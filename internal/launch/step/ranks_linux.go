package step

import "syscall"

// rankAttributes gives a rank its own process group, and makes it die with its parent.
func rankAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
