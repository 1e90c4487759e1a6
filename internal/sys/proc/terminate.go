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

// Terminate sends SIGTERM once to a process group, and to the roots and their descendants, which may have
// left the group. It returns the processes that it has found. The group 0 means no group.
//
// It skips the commands that another mw process supervises, such as the ranks of srun. Their supervisor
// forwards the signal, and many programs abort their cleanup on a second signal.
func Terminate(group int, roots ...int) []Process {
	supervised := make(map[int]bool)
	found := Walk(func(p Process) bool {
		supervised[p.PID] = p.Group == p.PID && !slices.Contains(roots, p.PID) && runsThisProgram(p.Parent)
		return !supervised[p.PID]
	}, roots...)
	terminate(group, slices.DeleteFunc(slices.Clone(found), func(p Process) bool { return supervised[p.PID] }))
	return found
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
