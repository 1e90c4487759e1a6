package guard

import (
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/sys/proc"
)

func TestLockWaitsWithoutLimitOnlyForHandlers(t *testing.T) {
	t.Parallel()
	for line, hasHandler := range map[string]bool{"sh prog": true, "trap '' TERM; sh prog": false} {
		_, pid, _ := startProgram(t, newTestLauncher(t), line)
		p, _ := proc.Find(pid)
		early, late := foreground{exited: time.Now()}, foreground{exited: time.Now().Add(-cleanupLimit)}
		if !early.isCleaningUp(p) || late.isCleaningUp(p) != hasHandler {
			t.Errorf("%s: waits = %v at first, and %v at the limit", line, early.isCleaningUp(p), late.isCleaningUp(p))
		}
	}
}

func TestLockDisregardsOldSignals(t *testing.T) {
	now := time.Now()
	for at, want := range map[time.Time]bool{now: true, now.Add(-time.Hour): false, {}: false} {
		g := foreground{exited: now, received: map[os.Signal]time.Time{syscall.SIGTERM: at}}
		if got := g.receivedWithGroup(proc.Process{Group: syscall.Getpgrp()}); got != want {
			t.Errorf("signal at %v: got %v", at, got)
		}
	}
}
