package guard

import (
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/proc"
)

// cleanupLimit is how long a signaled process without a signal handler may outlive the command.
const cleanupLimit = 10 * time.Second

// forwardSignal passes on a signal from the owner, unless the command has received it with its group.
func (g *foreground) forwardSignal(sig syscall.Signal) {
	group, err := syscall.Getpgid(g.pid)
	hasLeftGroup := err == nil && group != syscall.Getpgrp() // as timeout(1) does
	if hasLeftGroup || time.Since(g.received[sig]) > 2*groupWait {
		g.signal(sig)
	}
}

// signal sends a signal to the command. SIGTERM also reaches the children of each process that it kills,
// because such a process cannot pass it on.
func (g *foreground) signal(sig syscall.Signal) {
	if g.pid == 0 {
		for _, p := range g.terminated {
			_ = p.Signal(sig)
		}
		return
	}
	if sig != syscall.SIGTERM {
		for _, pid := range proc.MainReceivers(g.pid, sig) {
			_ = syscall.Kill(pid, sig)
		}
		return
	}
	found := proc.Walk(func(p proc.Process) bool { return !p.Survives(sig) }, g.pid)
	if len(found) == 0 { // The system has no /proc.
		_ = syscall.Kill(g.pid, sig)
	}
	proc.TerminateEach(found)
	g.terminated = append(g.terminated, found...)
}

// awaitCleanup kills the descendants of a command that has exited, unless some are still handling a signal.
// The lock is held in the meantime.
func (g *foreground) awaitCleanup() {
	signaled := slices.Clone(g.terminated)
	for _, p := range proc.Walk(nil, proc.Children(os.Getpid())...) {
		if g.receivedWithGroup(p) {
			signaled = append(signaled, p)
		}
	}
	if slices.ContainsFunc(signaled, g.isCleaningUp) {
		g.cleanup = time.After(proc.PollInterval)
		return
	}
	g.killAll()
}

// isCleaningUp reports whether the guard waits for a signaled process. A process with a handler has no time
// limit, like the command itself.
func (g *foreground) isCleaningUp(p proc.Process) bool {
	return p.Running() && (time.Since(g.exited) < cleanupLimit || p.Handles(syscall.SIGTERM) || p.Handles(g.end.Signal))
}

// receivedWithGroup reports whether the signal that has ended the command was sent to a process group that
// includes p.
func (g *foreground) receivedWithGroup(p proc.Process) bool {
	if p.Group != syscall.Getpgrp() {
		return false
	}
	terminated := g.exited.Sub(g.received[syscall.SIGTERM]) < cleanupLimit
	_, received := g.received[g.end.Signal]
	return terminated || received && !p.Ignores(g.end.Signal)
}
