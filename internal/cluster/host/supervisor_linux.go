package host

import "syscall"

// childAttributes shields a child from the terminal's signals, and kills it if the supervisor dies.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
