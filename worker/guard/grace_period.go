package guard

import (
	"slices"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/proc"
)

// stopState is the part of a [child] that decides whether the command ends with its first process.
// It is guarded by guard.mu.
type stopState struct {
	stopping    bool // the command is in its grace period, and ends with its last process
	interrupted bool // a shutdown has started the grace period
	killed      bool // the grace period is over

	overdue bool  // the end of the command's tolerance has started the grace period
	killAt  int64 // when the tolerance ends, on the boot-time clock; 0 while a lease can still renew it

	searches int            // calls of terminate that are in progress
	found    []proc.Process // the processes that terminate has found

	lingering  bool      // the first process was reaped, but the command has not ended
	exitedAt   time.Time // when the command began to linger; constant afterwards
	holdUntil  time.Time // see holdTime
	hadHandler bool      // the first process had its own handler for SIGTERM
	groupGone  bool      // the process group is empty, so its ID may be reused

	suspectedAt time.Time // when the guard was last signaled during the command; see End.SignalSuspected

	filters *proc.FilterWait // set before the command lingers, if it has left processes
}

// signalGroupLocked signals the process group of a command that has started and has not ended.
func (c *child) signalGroupLocked(sig syscall.Signal) {
	if !c.groupGone {
		_ = syscall.Kill(-c.pid, sig)
	}
}

// holdFor delays the report of a lingering command by at least the given time. The caller must hold guard.mu.
func (c *child) holdFor(d time.Duration) {
	if d > 0 && d > time.Until(c.holdUntil) {
		c.holdUntil = time.Now().Add(d)
	}
}

// stopLocked starts the grace period of a command that has started.
func (g *guard) stopLocked(c *child) {
	if c.end.finished && !c.interrupted {
		return
	}
	c.stopping = true
	c.searches++
	go g.terminate(c) // A stuck process can block readers of /proc.
}

// terminate sends SIGTERM to all processes of a command.
func (g *guard) terminate(c *child) {
	tree := proc.ReadTree(func() []int { return g.rootsOf(c) })
	g.mu.Lock()
	group := c.pid
	if c.groupGone || c.reaped {
		group = 0
	}
	g.mu.Unlock()

	found := tree.Terminate(group)

	g.mu.Lock()
	defer g.mu.Unlock()
	c.found = append(c.found, found...)
	c.searches--
}

// rootsOf returns the command's orphans, and its first process unless that process was reaped.
func (g *guard) rootsOf(c *child) []int {
	roots := g.orphansOf(c)
	g.mu.Lock()
	defer g.mu.Unlock()
	if c.groupGone || c.reaped || c.lingering {
		return roots
	}
	return append(roots, c.pid)
}

// orphansOf returns the orphans that are in the command's cgroup or, if the command owns none, have its environment.
func (g *guard) orphansOf(c *child) []int {
	if c.cgroupName() != "" {
		g.reaping.Lock()
		defer g.reaping.Unlock()
		list, _ := g.orphanList.read()
		return slices.DeleteFunc(list, func(pid int) bool { return !g.isOrphanOfLocked(c, pid) })
	}
	if c.tag == "" {
		return nil
	}
	g.reaping.Lock()
	list, _ := g.orphanList.read()
	g.reaping.Unlock()
	own := identityOf(c.Env)
	return slices.DeleteFunc(list, func(pid int) bool {
		environ, _ := processEnviron(pid)
		return identityOf(environ) != own
	})
}

// linger waits until a command whose first process was reaped may end. It then kills the remaining
// processes and reports the exit. It runs in its own goroutine.
func (g *guard) linger(c *child) {
	if c.filters != nil {
		g.awaitLeftovers(c)
	}
	for pause := time.Millisecond; !g.tryEnd(c); pause = min(2*pause, proc.PollInterval) {
		time.Sleep(pause)
	}
	g.mu.Lock()
	found := c.found
	g.mu.Unlock()
	if c.cgroupName() != "" && proc.Cgroup(c.Cgroup).IsPopulated() {
		g.killCgroup(c)
	}
	for _, p := range append(proc.Walk(nil, g.orphansOf(c)...), found...) {
		_ = p.Signal(syscall.SIGKILL)
	}

	g.reaping.Lock()
	g.sweepLocked()
	g.reaping.Unlock()
	g.finishOutputs(c, false)
	g.partEnded(c)
}

// tryEnd ends a lingering command, unless it has to wait for processes or for its hold time.
func (g *guard) tryEnd(c *child) bool {
	g.mu.Lock()
	c.groupGone = c.groupGone || !proc.GroupExists(c.pid)
	before := c.stopState
	g.mu.Unlock()

	waits := time.Now().Before(before.holdUntil)
	if before.stopping {
		waits = before.searches > 0 || !before.groupGone || proc.AnyRunning(before.found) || len(g.orphansOf(c)) > 0
	}
	if !waits {
		g.syncSignals()
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	waits = waits || c.stopping && g.shutdown.isUnconfirmed()
	changed := c.stopping != before.stopping || c.holdUntil.After(before.holdUntil)
	if (waits || changed) && !c.killed && !c.revoked {
		return false
	}
	c.signalGroupLocked(syscall.SIGKILL)
	c.reaped, c.end.Revoked = true, (c.revoked || c.overdue) && !c.end.finished
	g.lingering--
	return true
}
