package guard

import (
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/proctree"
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
		if group != leader { // The process may have called setsid.
			g.mu.Lock()
			isCommand := g.pids[pid] != nil
			g.mu.Unlock()
			tag := g.orphans[pid].tag
			if tag == "" && !isCommand {
				tag, _ = processTag(pid)
			}
			if tag == "" || tag != c.tag {
				continue
			}
		}
		pids = append(pids, pid)
	}
	return pids
}

func countRunning(pids []int) (n int) {
	for _, pid := range pids {
		if proctree.KeepsRunning(pid) {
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
	for pause := time.Millisecond; ; pause = min(2*pause, proctree.PollInterval) {
		isPending := c.filters.Pending(leftovers)
		running := countRunning(leftovers())
		if !hasTags && c.filters.Expected && proctree.GroupExists(c.pid) {
			isPending, running = c.filters.PendingInGroup(c.pid), 1
		}
		g.mu.Lock()
		c.groupGone = c.groupGone || !proctree.GroupExists(c.pid)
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
