package proc

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// A FilterWait decides how long to wait for the filters that a command has left. A filter is a process whose stdin
// is a pipe without writers, such as the gzip of "tee >(gzip > f)". Bash does not wait for it, and killing it would
// truncate its output.
type FilterWait struct {
	// Expected is true if the command's text has a process substitution and no piped background job. Otherwise the
	// wait is short, because a server that was started with a pipe looks like a filter but never exits.
	Expected bool

	hasJobs bool // the command's text may start a background job
	began   time.Time
	filters []Process // remembered, because a filter may close its stdin before it finishes
}

const (
	expectedFilterTime = 10 * time.Minute
	otherFilterTime    = 5 * time.Second
)

// NewFilterWait starts the wait for a command that has just exited.
func NewFilterWait(argv []string) *FilterWait {
	return &FilterWait{
		Expected: slices.ContainsFunc(argv, expectsFilters), hasJobs: slices.ContainsFunc(argv, mayStartJob), began: time.Now(),
	}
}

// Pending reports whether to keep waiting. The orphans function lists the command's processes whose parent has exited.
func (w *FilterWait) Pending(orphans func() []int) bool {
	limit := otherFilterTime
	if w.Expected {
		limit = expectedFilterTime
	}
	w.filters = slices.DeleteFunc(w.filters, isBackgroundJob)
	// A filter that exits during the first scan can end the input of a process that was already examined.
	return time.Since(w.began) < limit && (AnyRunning(w.filters) || w.scan(orphans()) || w.scan(orphans()))
}

// PendingInGroup is like Pending for a caller that does not adopt orphans. It examines the command's process group.
func (w *FilterWait) PendingInGroup(group int) bool {
	if !GroupExists(group) {
		return false
	}
	if runtime.GOOS == "linux" {
		return w.Pending(func() []int { return groupOrphans(group) })
	}
	// Without /proc, a filter looks like any other member of the group.
	waited := time.Since(w.began)
	return w.Expected && (waited < otherFilterTime || !w.hasJobs && waited < expectedFilterTime)
}

// MayHaveJobs reports whether the command's text may start a background job.
func (w *FilterWait) MayHaveJobs() bool { return w.hasJobs }

// Unfinished reports whether a filter is still running.
func (w *FilterWait) Unfinished() bool { return AnyRunning(w.filters) }

// groupOrphans returns the members of a process group whose parent is outside it.
func groupOrphans(group int) (pids []int) {
	isMember := func(pid int) bool {
		own, err := unix.Getpgid(pid)
		return err == nil && own == group
	}
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil && isMember(pid) {
			if p, ok := Find(pid); ok && !isMember(p.Parent) {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

func (w *FilterWait) scan(pids []int) (found bool) {
	w.filters = nil
	for _, pid := range pids {
		if isConnectingPipe(pid) {
			found = true
		} else if p, ok := Find(pid); ok && inputHasEnded(pid) {
			w.filters, found = append(w.filters, p), true
		} else if ok && w.Expected && time.Since(w.began) < otherFilterTime {
			_, err := os.Readlink(procPath(pid, "fd/0"))
			found = found || err != nil // a filter that is about to exit has closed its stdin
		}
	}
	return found
}

// isBackgroundJob reports whether a process's stdin is /dev/null. A shell's background job looks like a filter
// until it has replaced the command's own stdin in that way.
func isBackgroundJob(p Process) bool {
	stdin, _ := os.Readlink(procPath(p.PID, "fd/0"))
	return stdin == os.DevNull
}

// isConnectingPipe reports whether a process is a bash that holds both ends of a pipe. A process substitution
// starts in that state, and a short command can exit before it continues.
func isConnectingPipe(pid int) bool {
	if program, _ := os.Readlink(procPath(pid, "exe")); filepath.Base(program) != "bash" {
		return false
	}
	const readWrite, writeOnly = 0o600, 0o200
	reads := readEnds(pid)
	descriptors, _ := os.ReadDir(procPath(pid, "fd"))
	return slices.ContainsFunc(descriptors, func(d os.DirEntry) bool {
		info, err := d.Info()
		return err == nil && info.Mode()&readWrite == writeOnly && reads[pipeName(procPath(pid, "fd/"+d.Name()))] != ""
	})
}

// inputHasEnded reports whether a process's stdin is a pipe without writers.
func inputHasEnded(pid int) bool {
	path := procPath(pid, "fd/0")
	name := pipeName(path)
	if name == "" {
		return false
	}
	pipe := openPipe(path, name)
	if pipe == nil {
		return false
	}
	defer pipe.Close()
	events := []unix.PollFd{{Fd: int32(pipe.Fd())}}
	_, err := unix.Poll(events, 0)
	return err == nil && events[0].Revents&unix.POLLHUP != 0
}
