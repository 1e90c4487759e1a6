package proc

import (
	"io"
	"os"
	"slices"
	"syscall"
	"time"
)

// PollInterval is how often callers check whether terminated processes have exited.
const PollInterval = 20 * time.Millisecond

// A Tree is a snapshot of a command's processes.
type Tree struct {
	processes  []Process
	supervised map[int]bool // by PID
}

// ReadTree finds the roots, which are children of this process, and their descendants.
//
// A walk can miss a process whose parent exits meanwhile. If this process is a subreaper, that orphan becomes a root.
// ReadTree therefore lists the roots again, and starts a second walk from them and from all that it has found.
func ReadTree(listRoots func() []int) Tree {
	first := walkTree(listRoots())
	pids := listRoots()
	for _, p := range first.processes {
		if p.Running() {
			pids = append(pids, p.PID)
		}
	}
	return walkTree(pids)
}

func walkTree(pids []int) Tree {
	supervised := make(map[int]bool)
	found := Walk(func(p Process) bool {
		supervised[p.PID] = p.Group == p.PID && p.Parent != os.Getpid() && runsThisProgram(p.Parent)
		return !supervised[p.PID]
	}, pids...)
	return Tree{found, supervised}
}

// Terminate sends SIGTERM once to a process group, and to the tree's processes, which may have
// left the group. It returns the tree's processes. The group 0 means no group.
//
// It skips the commands that another mw process supervises, such as the ranks of srun. Their supervisor
// forwards the signal, and many programs abort their cleanup on a second signal.
func (t Tree) Terminate(group int) []Process {
	terminate(group, slices.DeleteFunc(slices.Clone(t.processes), func(p Process) bool { return t.supervised[p.PID] }))
	return t.processes
}

// TerminateEach sends SIGTERM to exactly the given processes.
func TerminateEach(list []Process) { terminate(0, list) }

// terminate signals a group and a list of processes. It resumes stopped processes, so that they can clean up.
func terminate(group int, list []Process) {
	pipes := openBreakingPipes(list)
	if group != 0 {
		_ = syscall.Kill(-group, syscall.SIGTERM)
	}
	for _, p := range list {
		if group == 0 || p.Group != group {
			_ = p.Signal(syscall.SIGTERM)
		}
		if p.stopped {
			_ = p.Signal(syscall.SIGCONT)
		}
	}
	for _, pipe := range pipes {
		go func() { // exits with the pipe's writers
			defer pipe.Close()
			_, _ = io.Copy(io.Discard, pipe)
		}()
	}
}

// GroupExists reports whether a process group has a member that this process may signal.
func GroupExists(group int) bool { return syscall.Kill(-group, 0) == nil }

// AnyRunning reports whether one of the processes has not exited.
func AnyRunning(list []Process) bool { return slices.ContainsFunc(list, Process.Running) }

func runsThisProgram(pid int) bool {
	own, err1 := os.Stat("/proc/self/exe")
	other, err2 := os.Stat(procPath(pid, "exe"))
	return err1 == nil && err2 == nil && os.SameFile(own, other)
}
