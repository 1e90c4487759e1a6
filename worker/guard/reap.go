package guard

import (
	"slices"
	"syscall"
	"time"
)

// reapLoop reaps children as they end. It returns when the guard is closing and
// has no children left.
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

// childless notes that there are no children, and reports whether there will be
// none any more.
func (g *guard) childless() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.orphans = 0
	g.reportRevokedLocked()
	return g.closing && len(g.forking)+len(g.pids) == 0
}

// reap reaps one child: a command or an orphan. With a command it kills the rest
// of the command's process group.
func (g *guard) reap(dead exit) {
	c := g.commandOf(dead.pid)
	g.reaping.Lock()
	g.mu.Lock()
	if c != nil {
		// The zombie keeps the group's number from being given to another group.
		_ = syscall.Kill(-dead.pid, syscall.SIGKILL)
	}
	status := dead.reap()
	young := false
	if c != nil {
		delete(g.pids, dead.pid)
		c.setEnd(status)
		young, c.attended = !c.attended, true
	}
	g.mu.Unlock()
	delete(g.strays, dead.pid)
	g.sweepLocked()
	g.reaping.Unlock()

	if c != nil {
		g.endOutputs(c, young)
		g.partEnded(c)
	}
}

// commandOf returns the command with that pid, nil for an orphan.
func (g *guard) commandOf(pid int) *child {
	g.mu.Lock()
	c, known := g.pids[pid], len(g.forking) == 0
	g.mu.Unlock()
	if c != nil || known || g.isOrphan(pid) {
		return c
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.awaitForksLocked(func() bool { return g.pids[pid] != nil }) // it may end before the thread that forked it notes its pid
	return g.pids[pid]
}

// isOrphan reports whether a child is an orphan for certain: then nobody need wait for forks, one of which may be of a
// program on a disk that does not answer.
func (g *guard) isOrphan(pid int) bool {
	g.reaping.Lock()
	defer g.reaping.Unlock()
	list, mixed := g.orphanList.read()
	return !mixed && slices.Contains(list, pid)
}

// awaitForksLocked waits until the pids of all forks under way are noted, or enough is true.
func (g *guard) awaitForksLocked(enough func() bool) {
	for last := g.forks; len(g.forking) > 0 && g.forking[0] <= last && !enough(); {
		g.noted.Wait()
	}
}

func (c *child) setEnd(status syscall.WaitStatus) {
	c.reaped = true
	c.end.Revoked = c.revoked
	if status.Signaled() {
		c.end.Signal = status.Signal()
	} else {
		c.end.Code = status.ExitStatus()
	}
}

// partEnded is called when the process or an output of a command has ended. The
// last of the three reports the end of the command.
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
	g.mu.Unlock()
	g.events.send(appendFrame(nil, frameEnded, c.end.append))
}

// stray is a process that the guard adopted because its parent, a descendant of a
// command, has ended.
type stray struct {
	tag   string // of the command that it comes from; "": not known
	looks int    // how often the tag was looked for
}

// A process shows no environment while it is in the middle of an exec, so the
// guard looks for the tag of a stray several times.
const (
	strayLooks = 5
	strayPause = 10 * time.Millisecond
)

// sweepLocked kills the strays of commands that have ended. A stray without a tag
// has dropped its environment: nobody can tell whose it is, so it lives until no
// command does.
//
// The caller holds reaping: between listing a stray and killing it, the stray
// cannot be reaped and its pid given to another process. When a killed stray dies,
// the guard adopts its children before it can reap it, and sweeps again then.
func (g *guard) sweepLocked() {
	list, mixed := g.orphanList.read()
	if mixed {
		g.mu.Lock()
		g.awaitForksLocked(func() bool { return false }) // so that the commands in the list are known
		g.mu.Unlock()
	}
	var live map[string]bool
	if len(list) > 0 {
		list, live = g.withoutCommands(list)
	}
	again := false
	for _, pid := range list {
		dies, unsure := len(live) == 0, false
		if !dies {
			dies, unsure = g.isLeftoverLocked(pid, live)
		}
		if dies {
			_ = syscall.Kill(pid, syscall.SIGKILL)
			_ = syscall.Kill(-pid, syscall.SIGKILL) // its group, if it leads one
		}
		again = again || unsure
	}
	if again && !g.resweep {
		g.resweep = true
		time.AfterFunc(strayPause, g.sweepAgain)
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	g.orphans = len(list)
	g.reportRevokedLocked()
}

// isLeftoverLocked reports whether a stray comes from a command that has ended.
// unsure says that another look may tell.
func (g *guard) isLeftoverLocked(pid int, live map[string]bool) (is, unsure bool) {
	s := g.strays[pid]
	if s.tag == "" && s.looks < strayLooks {
		s.tag, _ = processTag(pid)
		s.looks++
		g.strays[pid] = s
	}
	return s.tag != "" && !live[s.tag], s.tag == "" && s.looks < strayLooks
}

func (g *guard) sweepAgain() {
	g.reaping.Lock()
	defer g.reaping.Unlock()
	g.resweep = false
	g.sweepLocked()
}

// withoutCommands drops the commands from a list of children. live has the tags of
// the commands whose strays may live: none if everything is to die.
func (g *guard) withoutCommands(children []int) (list []int, live map[string]bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	list = slices.DeleteFunc(children, func(pid int) bool { return g.pids[pid] != nil })
	if g.killing != 0 || len(g.pids)+len(g.forking) == 0 {
		return list, nil
	}
	live = make(map[string]bool, len(g.children))
	for _, c := range g.children {
		if !c.reaped {
			live[c.tag] = true
		}
	}
	return list, live
}
