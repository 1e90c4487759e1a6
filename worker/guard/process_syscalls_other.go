//go:build !linux

package guard

import (
	"errors"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// On platforms other than Linux, a guard still kills its commands when their lease expires or the
// owner exits. However, it cannot find orphans that left their command's process group, commands
// survive a SIGKILL of the guard, and leases use the wall clock.

const hasTags = false

func adoptOrphans() error { return nil }

func hideInherited() { closeOnExec("/dev/fd") }

func onOwnThread(body func()) { go body() }

func dropHandlers() {}

func commandAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func dropInheritedPrivileges() {}

func unshareUmask() bool { return false }

func startIn(*syscall.SysProcAttr, int) {}

// CanStartIn reports whether commands can be started in a cgroup.
func CanStartIn() bool { return false }

func foregroundAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{} }

// exit is a child that has exited and has already been reaped. Its process group ID could be reused
// before the group is killed, but only if the PID space wraps around.
type exit struct {
	pid    int
	status syscall.WaitStatus
	used   syscall.Rusage
}

func nextExit() (exit, error) {
	for {
		var e exit
		pid, err := syscall.Wait4(-1, &e.status, 0, &e.used)
		if err == syscall.EINTR {
			continue
		}
		e.pid = pid
		return e, err
	}
}

func (e exit) reap() (syscall.WaitStatus, syscall.Rusage) { return e.status, e.used }

type orphanList struct{}

func newOrphanList() *orphanList { return new(orphanList) }

func (*orphanList) read() (pids []int, mixed bool) { return nil, false }

func processes() []int { return nil }

func processEnviron(int) (environ []string, unsure bool) { return nil, false }

func killIf(int, func() bool) error { return syscall.ESRCH }

func awaitExit(child *exec.Cmd) { _ = child.Wait() }

// killGroups kills the process groups of a dead guard's commands. A group ID is not reused while
// any of its processes is alive.
func killGroups(_ int, commands []int) {
	for _, pid := range commands {
		_ = syscall.Kill(-pid, syscall.SIGKILL)
	}
}

// killDescendants sends SIGKILL to every descendant of this process that "ps" lists. It returns
// true if some descendants could not be signaled.
func killDescendants() (denied bool) {
	// Ignore the error: in a guard, another goroutine may reap the "ps" process first.
	out, _ := exec.Command("ps", "-A", "-o", "pid=,ppid=").Output()
	children := make(map[int][]int)
	for line := range strings.Lines(string(out)) {
		if f := strings.Fields(line); len(f) == 2 {
			pid, _ := strconv.Atoi(f[0])
			parent, _ := strconv.Atoi(f[1])
			children[parent] = append(children[parent], pid)
		}
	}
	for todo := children[os.Getpid()]; len(todo) > 0; todo = todo[1:] {
		denied = syscall.Kill(todo[0], syscall.SIGKILL) == syscall.EPERM || denied
		todo = append(todo, children[todo[0]]...)
	}
	return denied
}

func openPipe() (r, w int, err error) {
	var fds [2]int
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := unix.Pipe(fds[:]); err != nil {
		return 0, 0, err
	}
	unix.CloseOnExec(fds[0])
	unix.CloseOnExec(fds[1])
	return fds[0], fds[1], nil
}

func punchHole(*os.File, int64, int64) error { return errors.ErrUnsupported }
