//go:build !linux

package step

import "syscall"

// rankAttributes gives a rank its own process group.
func rankAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func adoptOrphans() bool { return false }
