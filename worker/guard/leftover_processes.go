package guard

import (
	"slices"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/proc"
)

// leftoversLocked returns the processes that the command c, which has exited, left behind. It lists only
// processes whose parent has exited, and none on systems without /proc. The caller must hold g.reaping.
func (g *guard) leftoversLocked(c *child, leader int) (pids []int) {
	list, _ := g.orphanList.read()
	for _, pid := range list {
		if pid == leader {
			continue
		}
		group, err := syscall.Getpgid(pid)
		if err != nil {
			continue
		}
		if group == leader || g.isOrphanOfLocked(c, pid) { // The process may have called setsid.
			pids = append(pids, pid)
		}
	}
	return pids
}

// isOrphanOfLocked reports whether a child of the guard has the command's cgroup or, if the command owns none, its
// tag. The caller must hold g.reaping.
func (g *guard) isOrphanOfLocked(c *child, pid int) bool {
	g.mu.Lock()
	isCommand := g.pids[pid] != nil
	g.mu.Unlock()
	if isCommand {
		return false
	}
	if name := c.cgroupName(); name != "" {
		return slices.Contains(g.cgroupsOfLocked(pid), name)
	}
	tag := g.orphans[pid].tag
	if tag == "" {
		tag, _ = processTag(pid)
	}
	return tag != "" && tag == c.tag
}

func countRunning(pids []int) (n int) {
	for _, pid := range pids {
		if proc.KeepsRunning(pid) {
			n++
		}
	}
	return n
}

// awaitFilters waits until a lingering command's filters have finished, or until the command is stopped.
func (g *guard) awaitFilters(c *child) {
	leftovers := func() []int {
		g.reaping.Lock()
		defer g.reaping.Unlock()
		return g.leftoversLocked(c, c.pid)
	}
	for pause := time.Millisecond; ; pause = min(2*pause, proc.PollInterval) {
		isPending := c.filters.Pending(leftovers)
		running := countRunning(leftovers())
		if !hasTags && c.filters.Expected && proc.GroupExists(c.pid) {
			isPending, running = c.filters.PendingInGroup(c.pid), 1
		}
		g.mu.Lock()
		c.groupGone = c.groupGone || !proc.GroupExists(c.pid)
		isStopped := c.stopping || c.killed || c.revoked
		if !isStopped {
			c.end.Leftovers = running
			c.end.finished = c.end.finished || !isPending && !c.end.Terminated()
		}
		g.mu.Unlock()
		if isStopped || !isPending {
			return
		}
		time.Sleep(pause)
	}
}
