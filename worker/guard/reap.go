package guard

import (
	"slices"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/proc"
)

// reapLoop reaps children as they exit. It returns when the guard is closing and has no children
// left.
func (g *guard) reapLoop() {
	for {
		dead, err := nextExit()
		if err == nil {
			g.reap(dead)
			continue
		}
		if g.childless() {
			return
		}
		<-g.forked
	}
}

// childless records that the guard has no children, and reports whether the guard can exit.
func (g *guard) childless() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.orphanCount = 0
	g.reportRevokedLocked()
	return g.closing && len(g.forking)+len(g.pids) == 0
}

// reap reaps one child, which is a command or an orphan. For a command, it also kills the rest of
// the process group, unless the command lingers.
func (g *guard) reap(dead exit) {
	c := g.commandOf(dead.pid)
	if c != nil && time.Since(c.admitted) >= minSyncAge {
		g.syncSignals()
	}
	hadHandler := c != nil && time.Since(c.admitted) >= minHoldAge && proc.HadHandler(dead.pid, syscall.SIGTERM)
	g.reaping.Lock()
	var leftovers []int
	var group int
	if c != nil {
		leftovers = g.leftoversLocked(c, dead.pid)
	} else {
		group, _ = syscall.Getpgid(dead.pid)
	}
	running := countRunning(leftovers)
	g.mu.Lock()
	status, used := dead.reap()
	unmonitored := false
	if c != nil {
		delete(g.pids, dead.pid)
		if c.hadHandler = hadHandler; !c.stopping { // The processes of a stopped command are no background jobs.
			c.end.Leftovers = running
		}
		hasLeftovers := len(leftovers) > 0 || !hasTags && proc.GroupExists(dead.pid)
		if hasLeftovers && !status.Signaled() {
			c.filters = proc.NewFilterWait(c.Argv)
		}
		if g.reportsUsage {
			c.end.Usage = proc.UsageFromRusage(&used)
		}
		g.exitedLocked(c, status)
		unmonitored, c.monitored = !c.monitored, true
	} else {
		g.jobExitedLocked(group, status)
	}
	g.mu.Unlock()
	delete(g.orphans, dead.pid)
	if len(leftovers) > 0 && !c.lingering {
		g.killCgroup(c)
	}
	g.sweepLocked()
	g.reaping.Unlock()

	switch {
	case c == nil:
	case c.lingering:
		if unmonitored {
			g.copyOutputs(c)
		}
		go g.linger(c)
	default:
		g.finishOutputs(c, unmonitored)
		g.partEnded(c)
	}
}

// commandOf returns the command with the given PID, or nil for an orphan.
func (g *guard) commandOf(pid int) *child {
	g.mu.Lock()
	c, known := g.pids[pid], len(g.forking) == 0
	g.mu.Unlock()
	if c != nil || known || g.isOrphan(pid) {
		return c
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.awaitForksLocked(func() bool { return g.pids[pid] != nil }) // a command can exit before the forking thread records its PID
	return g.pids[pid]
}

// isOrphan reports whether a child is certainly an orphan rather than a command. If so, the caller
// need not wait for forks in progress, which can hang on an unresponsive disk.
func (g *guard) isOrphan(pid int) bool {
	g.reaping.Lock()
	defer g.reaping.Unlock()
	list, mixed := g.orphanList.read()
	return !mixed && slices.Contains(list, pid)
}

// awaitForksLocked waits until all forks that are in progress have recorded their PIDs, or until
// the enough function returns true.
func (g *guard) awaitForksLocked(enough func() bool) {
	for last := g.forks; len(g.forking) > 0 && g.forking[0] <= last && !enough(); {
		g.forkDone.Wait()
	}
}

// endOf returns an End that holds only an exit status.
func endOf(status syscall.WaitStatus) End {
	if status.Signaled() {
		return End{Signal: status.Signal()}
	}
	return End{Code: status.ExitStatus()}
}

// exitedLocked records the exit of a command's first process, and decides whether the command lingers.
func (g *guard) exitedLocked(c *child, status syscall.WaitStatus) {
	exit := endOf(status)
	c.end.Code, c.end.Signal = exit.Code, exit.Signal
	hold := g.holdLocked(c)
	// A surviving command may have the same tag. Lingering identifies the orphans of a revoked command exactly.
	if c.revoked && !g.hasSurvivorsLocked() || !c.revoked && !c.stopping && (c.killed || hold <= 0 && c.filters == nil) {
		// The group's ID is not reused while it has members, nor before the PID space wraps around.
		c.signalGroupLocked(syscall.SIGKILL)
		c.reaped, c.end.Revoked = true, c.revoked || c.overdue
		c.end.finished = !c.end.Revoked && !c.stopping && !c.killed && !c.end.Terminated()
		return
	}
	c.lingering, c.exitedAt, c.holdUntil = true, time.Now(), time.Now().Add(hold)
	isWorking := c.filters != nil && (c.filters.Expected || c.JobWait > 0)
	c.end.finished = !c.stopping && !c.revoked && !c.end.Terminated() && !isWorking
	g.lingering++
	g.events.send(appendCommand(nil, frameStarted, c.id, 0)) // The PID may be reused.
}

// partEnded is called when a command's process, stdout or stderr has finished. The last of the
// three calls reports the command's exit.
func (g *guard) partEnded(c *child) {
	if c.parts.Add(-1) > 0 {
		return
	}
	for i, output := range []*Output{&c.end.Stdout, &c.end.Stderr} {
		if s := c.streams[i]; s != nil {
			*output = s.output()
		}
	}
	c.end.Stdout.Tail, c.end.Stderr.Tail = Tails(c.end.Stdout.Tail, c.end.Stderr.Tail)

	g.mu.Lock()
	delete(g.children, c.id)
	c.end.SignalSuspected = time.Since(c.suspectedAt) < suspicionWindow
	g.mu.Unlock()
	g.events.send(appendFrame(nil, frameEnded, c.end.append))
}

// An orphan is a descendant of a command whose parent process has exited, so that the guard adopted
// it.
type orphan struct {
	tag      string    // the tag of its command; "" if unknown
	tagReads int       // number of attempts to read the tag
	cgroups  []string  // see cgroupsOfLocked
	seen     time.Time // when isOrphanOfLocked first found no tag
}

// A process shows an empty environment during exec, so the guard retries reading an orphan's tag.
const (
	maxTagReads   = 5
	tagRetryDelay = 10 * time.Millisecond
)

// sweepLocked kills the orphans of commands that have exited. An orphan with neither a command's cgroup nor a tag
// cannot be matched to a command, so it is killed only when no command is running.
//
// The caller must hold g.reaping, so that no PID is reaped and reused between listing and killing.
// The children of a killed orphan are adopted before it is reaped, and the next sweep handles them.
func (g *guard) sweepLocked() {
	list, mixed := g.orphanList.read()
	if mixed {
		g.mu.Lock()
		// Wait for forks in progress, so that the PIDs of all commands are known.
		g.awaitForksLocked(func() bool { return false })
		g.mu.Unlock()
	}
	var live map[string]bool
	if len(list) > 0 {
		list, live = g.withoutCommands(list)
	}
	again, dying := false, 0
	for _, pid := range list {
		dies, unsure := len(live) == 0, false
		if !dies {
			dies, unsure = g.isLeftoverLocked(pid, live)
		}
		if dies {
			dying++
			_ = syscall.Kill(pid, syscall.SIGKILL)
			_ = syscall.Kill(-pid, syscall.SIGKILL) // also kill its process group, if it is a group leader
		}
		again = again || unsure
	}
	if again && !g.resweep {
		g.resweep = true
		time.AfterFunc(tagRetryDelay, g.sweepAgain)
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	g.orphanCount = dying
	g.reportRevokedLocked()
}

// isLeftoverLocked reports whether an orphan belongs to a command that has exited. The unsure
// result is true if the orphan's tag should be read again later.
func (g *guard) isLeftoverLocked(pid int, live map[string]bool) (is, unsure bool) {
	if inAny(g.cgroupsOfLocked(pid), live) {
		return false, false
	}
	s := g.orphans[pid]
	if s.tag == "" && s.tagReads < maxTagReads {
		s.tag, _ = processTag(pid)
		s.tagReads++
		g.orphans[pid] = s
	}
	return s.tag != "" && !live[s.tag], s.tag == "" && s.tagReads < maxTagReads
}

func (g *guard) sweepAgain() {
	g.reaping.Lock()
	defer g.reaping.Unlock()
	g.resweep = false
	g.sweepLocked()
}

// withoutCommands removes the PIDs of commands from a list of children, which leaves the orphans.
// The live result holds the tags and cgroup names of running commands, whose orphans are spared. That
// set is empty if all orphans must be killed.
func (g *guard) withoutCommands(children []int) (list []int, live map[string]bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	list = slices.DeleteFunc(children, func(pid int) bool { return g.pids[pid] != nil })
	if len(g.pids)+len(g.forking)+g.lingering == 0 {
		return list, nil
	}
	live = make(map[string]bool, len(g.children))
	for _, c := range g.children {
		if !c.reaped && !c.revoked {
			live[c.tag], live[c.cgroupName()] = true, true
		}
	}
	return list, live
}
