//go:build !linux

package guard

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Elsewhere than on Linux a guard still kills its commands when their lease or
// the owner ends. But processes that left their command's group are not found once
// their parent is dead, commands survive a SIGKILL of the guard itself, and the
// lease is measured by the wall clock.

const hasTags = false

func adoptOrphans() error { return nil }

func hideInherited() { closeOnExec("/dev/fd") }

func onOwnThread(body func()) { go body() }

func dropHandlers() {}

func commandAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func shedRights() {}

func startIn(*syscall.SysProcAttr, *os.File) {}

// CanStartIn reports whether commands can be started in a cgroup.
func CanStartIn() bool { return false }

func foregroundAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{} }

// exit is a child that has ended. It is reaped already: if all pids were used up
// in between, its group's number could be another's for a moment.
type exit struct {
	pid    int
	status syscall.WaitStatus
}

func nextExit() (exit, error) {
	for {
		var e exit
		pid, err := syscall.Wait4(-1, &e.status, 0, nil)
		if err == syscall.EINTR {
			continue
		}
		e.pid = pid
		return e, err
	}
}

func (e exit) reap() syscall.WaitStatus { return e.status }

type orphanList struct{}

func newOrphanList() *orphanList { return new(orphanList) }

func (*orphanList) read() (pids []int, mixed bool) { return nil, false }

func processes() []int { return nil }

func processTag(int) (tag string, unsure bool) { return "", false }

func killIf(int, func() bool) error { return syscall.ESRCH }

func awaitExit(child *exec.Cmd) { _ = child.Wait() }

// killGroups kills the process groups of the commands of a dead guard. Their numbers stay theirs while any of their
// processes lives.
func killGroups(_ int, commands []int) {
	for _, pid := range commands {
		_ = syscall.Kill(-pid, syscall.SIGKILL)
	}
}

// killDescendants sends SIGKILL to every descendant of this process that ps shows.
// denied says that some may not be signaled.
func killDescendants() (denied bool) {
	out, _ := exec.Command("ps", "-A", "-o", "pid=,ppid=").Output() // in a guard, another goroutine reaps it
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
