package guard

import (
	"cmp"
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
// identity. The caller must hold g.reaping.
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
	o := g.orphans[pid]
	if c.tag == "" || o.tag != "" && o.tag != c.tag {
		return false
	}
	environ, unsure := processEnviron(pid)
	if id := identityOf(environ); id.tag != "" {
		return id == identityOf(c.Env)
	}
	if o.seen.IsZero() {
		o.seen = time.Now()
		g.orphans[pid] = o
	}
	// A background job may be in the middle of an exec, so it briefly counts for every command.
	return o.tag != "" || unsure && time.Since(o.seen) < maxTagReads*tagRetryDelay && proc.HasJob(pid)
}

func countRunning(pids []int) (n int) {
	for _, pid := range pids {
		if proc.KeepsRunning(pid) {
			n++
		}
	}
	return n
}

// awaitLeftovers waits until a lingering command's filters and background jobs have finished or have used up their
// time, or until the command is stopped.
func (g *guard) awaitLeftovers(c *child) {
	leftovers := func() []int {
		g.reaping.Lock()
		defer g.reaping.Unlock()
		return g.leftoversLocked(c, c.pid)
	}
	for pause := time.Millisecond; ; pause = min(2*pause, proc.PollInterval) {
		hasFilters := c.filters.Pending(leftovers)
		jobs := 0
		if c.JobWait > 0 && hasTags {
			jobs = proc.CountJobs(leftovers)
		} else if c.JobWait > 0 {
			jobs = proc.CountJobsInGroup(c.pid)
		}
		running := countRunning(leftovers()) // A job that exited before it was counted must not count as a daemon.
		if !hasTags && c.filters.Expected && proc.GroupExists(c.pid) {
			hasFilters, running = c.filters.PendingInGroup(c.pid), 1
		}
		isPending := hasFilters || jobs > 0 && time.Since(c.exitedAt) < c.JobWait
		g.mu.Lock()
		c.groupGone = c.groupGone || !proc.GroupExists(c.pid)
		isStopped := c.stopping || c.killed || c.revoked
		if !isStopped {
			c.end.Leftovers, c.end.JobsFinished = cmp.Or(jobs, running), c.JobWait > 0 && jobs == 0
			isWorking := isPending && (jobs > 0 || c.filters.Expected)
			c.end.finished = c.end.finished || !isWorking && !c.end.Terminated()
			if !isPending && c.JobWait > 0 {
				c.holdFor(g.shutdown.announcedHold())
			}
		}
		g.mu.Unlock()
		if isStopped || !isPending {
			return
		}
		time.Sleep(pause)
	}
}

// jobExitedLocked handles the exit of an orphan in the given process group. A shutdown may reach a background job before
// the guard, so the job's death delays the report. A job that dies immediately was stopped by its own command.
func (g *guard) jobExitedLocked(group int, status syscall.WaitStatus) {
	end := endOf(status)
	if g.shutdown.signals == nil || !end.Terminated() {
		return
	}
	for _, c := range g.children {
		if c.pid == group && c.lingering && c.JobWait > 0 && time.Since(c.exitedAt) >= minHoldAge {
			c.holdFor(shutdownWindow)
		}
	}
}
