package proc

import (
	"os"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"
)

// IsDaemon reports whether a process has left this process's session, in which commands start.
func IsDaemon(pid int) bool {
	own, _ := unix.Getsid(0)
	session, err := unix.Getsid(pid)
	return err == nil && session != own
}

// HasJob reports whether a process is a background job, or a daemon that has started one before it left the session.
func HasJob(pid int) bool {
	isDaemon := func(p Process) bool { return IsDaemon(p.PID) }
	isJob := func(p Process) bool { return !isDaemon(p) }
	return !IsDaemon(pid) || slices.ContainsFunc(Walk(isDaemon, pid), isJob)
}

// maxExitedOrphans ends the search for a job that keeps replacing itself with a child. Further orphans count as jobs.
const maxExitedOrphans = 1000

// CountJobs returns the number of background jobs that a command has left. The orphans function lists the
// command's processes that this process has adopted.
//
// Every process but a daemon is a job, even if it has its own process group, as the program timeout does.
func CountJobs(orphans func() []int) (n int) {
	exited := make(map[int]bool)
	// A list may skip an entry while another one is removed, so only a second empty list counts.
	for scans := 2; scans > 0 && n == 0; scans-- {
		for _, pid := range orphans() {
			switch {
			case exited[pid]:
			case len(exited) < maxExitedOrphans && hasExited(pid): // The list may lack its children.
				exited[pid], scans = true, 3
			case HasJob(pid):
				n++
			}
		}
	}
	return n
}

// hasExited reports whether all threads of a process have exited. Its children then have a new parent.
func hasExited(pid int) bool {
	if _, isRunning := Find(pid); isRunning {
		return false
	}
	threads, _ := os.ReadDir(procPath(pid, "task"))
	return len(threads) <= 1
}

// CountJobsInGroup is like [CountJobs] for a caller that does not adopt orphans. It examines only the command's
// process group. Without /proc, the result is at most 1.
func CountJobsInGroup(group int) int {
	switch {
	case !GroupExists(group):
		return 0
	case runtime.GOOS != "linux":
		return 1
	}
	if n := len(groupOrphans(group)); n > 0 {
		return n
	}
	return len(groupOrphans(group)) // The first scan misses a process whose parent has started it and exited meanwhile.
}
