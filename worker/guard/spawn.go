package guard

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/mwqueue/mw/boottime"
)

var errNotAdmitted = errors.New("guard: command not admitted")

// start has a command started by one of the spawnLoops.
func (g *guard) start(c *child) {
	c.parts.Store(3)
	c.end.id = c.id
	g.mu.Lock()
	g.children[c.id] = c
	g.starts = append(g.starts, c)
	g.mu.Unlock()
	g.toStart.release()
}

// spawnLoop starts commands. It has a thread of its own and never returns: the
// kernel kills the commands when the thread ends.
func (g *guard) spawnLoop() {
	shed := false
	for {
		c := g.nextStart()
		if c.As != nil && !shed {
			shedRights()
			shed = true
		}
		g.spawn(c)
	}
}

func (g *guard) nextStart() *child {
	g.toStart.acquire()
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.starts[0]
	g.starts[0] = nil
	g.starts = g.starts[1:]
	return c
}

// spawn starts the command, or reports why it did not.
func (g *guard) spawn(c *child) {
	files := []uintptr{g.null.Fd(), 0, 0}
	if c.Stdin != "" {
		stdin, err := os.Open(c.Stdin)
		if err != nil {
			c.end.GuardFault = true
			g.notSpawned(c, nil, err)
			return
		}
		defer stdin.Close()
		files[0] = stdin.Fd()
	}
	attr := commandAttr()
	attr.Credential = c.As
	if c.Cgroup != "" {
		cgroup, err := os.Open(c.Cgroup)
		if err != nil {
			c.end.GuardFault = true
			g.notSpawned(c, nil, err)
			return
		}
		defer cgroup.Close()
		startIn(attr, cgroup)
	}
	for i, path := range []string{c.Stdout, c.Stderr} {
		pipe, w, err := openPipe()
		if err != nil {
			c.end.GuardFault = true
			g.notSpawned(c, files[1:1+i], err)
			return
		}
		if c.As != nil { // or the command could not open /dev/stdout
			_ = syscall.Fchown(w, int(c.As.Uid), int(c.As.Gid))
		}
		files[1+i] = uintptr(w)
		c.streams[i] = newStream(pipe, path, c.Request, &g.room)
	}

	err := errNotAdmitted
	if fork := g.admit(c); fork > 0 {
		var pid int
		pid, err = forkExec(c.Path, c.Argv, &syscall.ProcAttr{
			Dir: c.Dir, Env: c.Env, Files: files, Sys: attr,
		})
		closeAll(files[1:]) // before the pid is noted: who reaps the command then finds its outputs at their end
		files = files[:1]
		g.spawned(c, fork, pid)
		wake(g.forked)
	}

	if err != nil {
		g.notSpawned(c, files[1:], err)
		return
	}
	wake(g.begun)
}

func closeAll(files []uintptr) {
	for _, f := range files {
		_ = syscall.Close(int(f))
	}
}

// admit returns the number of the fork that may start the command now, 0 if it may not be started.
func (g *guard) admit(c *child) (fork uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if c.Lease <= g.revoked || c.Lease != g.lease || boottime.Now() >= g.deadline {
		c.revoked = true
	}
	if c.revoked || c.signal != 0 {
		return 0
	}
	g.forks++
	g.forking = append(g.forking, g.forks)
	return g.forks
}

// spawned takes the pid of an admitted command, 0 if it could not be started. It
// delivers the signals that came during the fork.
func (g *guard) spawned(c *child, fork uint64, pid int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.Index(g.forking, fork)
	g.forking = slices.Delete(g.forking, i, i+1)
	g.noted.Broadcast()
	if pid == 0 {
		g.reportRevokedLocked()
		return
	}
	c.pid, c.began = pid, time.Now()
	g.pids[pid] = c
	g.young = append(g.young, c)
	if c.signal != 0 {
		_ = syscall.Kill(-pid, c.signal)
	}
	if c.revoked {
		_ = syscall.Kill(-pid, syscall.SIGKILL)
	}
}

// notSpawned reports a command that was not started, and closes its pipes.
func (g *guard) notSpawned(c *child, writers []uintptr, err error) {
	closeAll(writers)
	for _, s := range c.streams {
		if s != nil {
			s.close()
		}
	}
	g.mu.Lock()
	c.reaped = true
	c.end.Revoked, c.end.Signal = c.revoked, c.signal
	if !errors.Is(err, errNotAdmitted) {
		c.end.Errno = syscall.EIO
		errors.As(err, &c.end.Errno)
	}
	g.mu.Unlock()
	c.parts.Store(1)
	g.partEnded(c)
}

// closeOnExec keeps commands from inheriting the descriptors that the directory
// lists, except the standard streams.
func closeOnExec(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if fd, err := strconv.Atoi(e.Name()); err == nil && fd > 2 {
			syscall.CloseOnExec(fd)
		}
	}
}
