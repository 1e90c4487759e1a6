//go:build !linux

package host

import "syscall"

// childAttributes shields a child from the terminal's signals.
func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
