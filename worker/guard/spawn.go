package guard

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/boottime"
	"github.com/mwqueue/mw/internal/sys/proc"
)

var errNotAdmitted = errors.New("guard: command not admitted")

// start queues a command for a spawnLoop.
func (g *guard) start(c *child) {
	c.parts.Store(3)
	c.end.id = c.id
	g.mu.Lock()
	g.children[c.id] = c
	if g.refuseLocked(c) {
		g.mu.Unlock()
		return
	}
	g.starts = append(g.starts, c)
	g.mu.Unlock()
	g.toStart.release()
}

// spawnLoop starts queued commands. It runs on a dedicated thread and never returns, because the
// kernel kills the commands when that thread exits.
func (g *guard) spawnLoop() {
	var thread spawnThread
	for {
		c := g.nextStart()
		if c.As != nil {
			thread.prepare()
		}
		thread.withUmask(c.Private, func() { g.spawn(c) })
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

// spawn starts the command, or reports the failure to the owner.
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
		cgroup, err := syscall.Open(c.Cgroup, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
		if err != nil {
			c.end.GuardFault = true
			g.notSpawned(c, nil, err)
			return
		}
		defer syscall.Close(cgroup)
		startIn(attr, cgroup)
	}
	masker := secret.NewMasker(c.Mask)
	for i, path := range []string{c.Stdout, c.Stderr} {
		pipe, w, err := openPipe()
		if err != nil {
			c.end.GuardFault = true
			g.notSpawned(c, files[1:1+i], err)
			return
		}
		if c.As != nil { // so that the command can open /dev/stdout
			_ = syscall.Fchown(w, int(c.As.Uid), int(c.As.Gid))
		}
		files[1+i] = uintptr(w)
		c.streams[i] = newStream(pipe, path, c.Request, &g.quota)
		c.streams[i].mask = masker.Stream()
	}

	err := errNotAdmitted
	if fork := g.admit(c); fork > 0 {
		var pid int
		g.score.beginFork(c.RaisesOOMScore)
		pid, err = forkExec(c.Path, c.Argv, &syscall.ProcAttr{
			Dir: c.Dir, Env: c.Env, Files: files, Sys: attr,
		})
		g.score.endFork()
		closeAll(files[1:]) // close before recording the PID, so that the reaper sees EOF on the pipes
		files = files[:1]
		g.spawned(c, fork, pid)
		async.Wake(g.forked)
	}

	if err != nil {
		g.notSpawned(c, files[1:], err)
		return
	}
	async.Wake(g.begun)
	if c.RaisesOOMScore && c.HasMemoryLimit && c.Cgroup != "" {
		g.score.lower(proc.Cgroup(c.Cgroup))
	}
}

func closeAll(files []uintptr) {
	for _, f := range files {
		_ = syscall.Close(int(f))
	}
}

// admit decides whether a command may start: its lease must be valid, and it must not have been
// signaled. It returns a new fork number, or 0 if the command must not start.
func (g *guard) admit(c *child) (fork uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if c.Lease <= g.revoked || c.Lease != g.lease || boottime.Now() >= g.deadline {
		c.revoked = true
	}
	if c.revoked || c.signal != 0 {
		return 0
	}
	c.admitted = time.Now()
	g.forks++
	g.forking = append(g.forking, g.forks)
	return g.forks
}

// spawned records the result of a fork: the command's PID, or 0 if the fork failed. It delivers
// signals that arrived during the fork.
func (g *guard) spawned(c *child, fork uint64, pid int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.Index(g.forking, fork)
	g.forking = slices.Delete(g.forking, i, i+1)
	g.forkDone.Broadcast()
	if pid == 0 {
		g.reportRevokedLocked()
		return
	}
	c.pid, c.began = pid, time.Now()
	g.pids[pid] = c
	g.unmonitored = append(g.unmonitored, c)
	if c.signal != 0 {
		g.signalLocked(c, c.signal)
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

// closeOnExec sets close-on-exec on all descriptors listed in dir, except the standard streams.
func closeOnExec(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if fd, err := strconv.Atoi(e.Name()); err == nil && fd > 2 {
			syscall.CloseOnExec(fd)
		}
	}
}

// forkExec starts a program. If the program is a script without a "#!" line, forkExec runs it with
// sh, as execvp and shells do.
func forkExec(path string, argv []string, attr *syscall.ProcAttr) (pid int, err error) {
	pid, err = syscall.ForkExec(path, argv, attr)
	if err != syscall.ENOEXEC || isBinary(path) {
		return pid, err
	}
	return syscall.ForkExec("/bin/sh", append([]string{"sh", path}, argv[1:]...), attr)
}

// isBinary reports whether the file is unreadable or has a NUL byte in its first line.
func isBinary(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return true
	}
	defer f.Close()
	start := make([]byte, 256)
	n, _ := f.Read(start)
	line, _, _ := bytes.Cut(start[:n], []byte("\n"))
	return bytes.IndexByte(line, 0) >= 0
}

// semaphore is a counting semaphore whose waiters block in the kernel. It is a pipe that holds one
// byte per count.
type semaphore struct{ r, w int }

func newSemaphore() (s semaphore, err error) {
	s.r, s.w, err = openPipe()
	return s, err
}

// release increments the count.
func (s semaphore) release() {
	for {
		if _, err := syscall.Write(s.w, []byte{0}); err != syscall.EINTR {
			return
		}
	}
}

// acquire blocks until the count is positive and decrements it.
func (s semaphore) acquire() {
	var one [1]byte
	for {
		if _, err := syscall.Read(s.r, one[:]); err != syscall.EINTR {
			return
		}
	}
}

// privateUmask is the umask of a command with [Request].Private. It leaves the group's permissions, so that commands
// can share files in a directory with the setgid bit.
const privateUmask = 0o007

// sharedUmask protects the umask of the threads that have none of their own.
var sharedUmask sync.RWMutex

// A spawnThread is the state of a thread that starts commands.
type spawnThread struct {
	isPrepared  bool // the thread has started a command as another user
	hasOwnUmask bool
}

// prepare readies the calling thread for starting a command as another user.
func (t *spawnThread) prepare() {
	if t.isPrepared {
		return
	}
	dropInheritedPrivileges()
	sharedUmask.RLock()
	defer sharedUmask.RUnlock()
	t.isPrepared, t.hasOwnUmask = true, unshareUmask()
}

// withUmask calls fork with the umask that the command must inherit. Where a container denies a thread its own
// umask, private commands start one at a time.
func (t *spawnThread) withUmask(isPrivate bool, fork func()) {
	switch {
	case t.hasOwnUmask:
	case isPrivate:
		sharedUmask.Lock()
		defer sharedUmask.Unlock()
	default:
		sharedUmask.RLock()
		defer sharedUmask.RUnlock()
	}
	if isPrivate {
		previous := syscall.Umask(privateUmask)
		defer syscall.Umask(previous)
	}
	fork()
}
