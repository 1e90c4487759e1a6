package guard

import (
	"syscall"

	"github.com/mwqueue/mw/internal/sys/proctree"
)

// countLeftoversLocked returns the number of processes that the command c, which has exited but is
// not yet reaped, left running. It counts only processes whose parent has exited, and returns 0 on
// systems without /proc. The caller must hold g.reaping.
func (g *guard) countLeftoversLocked(c *child, leader int) (n int) {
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
		if proctree.KeepsRunning(pid) {
			n++
		}
	}
	return n
}
