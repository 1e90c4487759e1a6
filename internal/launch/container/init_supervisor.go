package container

import (
	"os"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/proc"
)

// A supervisor is init's handle for the running command.
type supervisor struct {
	text        []string // the command's line and arguments
	pid         int
	grace       time.Duration
	jobWait     time.Duration
	onTerminate func() // called before SIGTERM is forwarded

	terminated, killed bool
	found              []proc.Process // the processes that have received SIGTERM
	jobs               int            // the background jobs that are left; 0 without a jobWait
}

// An exit is the result of wait4.
type exit struct {
	status syscall.WaitStatus
	used   syscall.Rusage
	err    error
}

// signalLag is how much later than the command init may receive a SIGTERM that was sent to both.
const signalLag = time.Second

// wait forwards signals until the command's first process has exited. After SIGTERM, it also waits for
// the other processes, at most for the grace period. After a normal exit, it waits for filters and background jobs.
func (s *supervisor) wait(signals <-chan os.Signal) (e exit) {
	exited := make(chan exit, 1)
	go reapChildren(s.pid, exited)
	var exitedAt time.Time
	var poll <-chan time.Time
	var filters *proc.FilterWait
	for {
		select {
		case sig := <-signals:
			if sig == syscall.SIGTERM && !s.terminated && !exitedAt.IsZero() { // The background jobs get the whole grace period.
				exitedAt = time.Now()
			}
			s.forward(sig.(syscall.Signal), exitedAt.IsZero())
		case e = <-exited:
			exitedAt, filters = time.Now(), proc.NewFilterWait(s.text)
		case <-poll:
		}
		if exitedAt.IsZero() {
			continue
		}
		var limit time.Duration
		if s.terminated {
			limit = s.grace
		} else if e.status.Signal() == syscall.SIGTERM {
			limit = signalLag
		}
		if !s.hasProcesses() {
			s.jobs = 0
			return e
		}
		isWorking := false
		if !s.terminated && !e.status.Signaled() {
			hasFilters := filters.Pending(children)
			s.jobs = s.countJobs()
			isWorking = hasFilters || s.jobs > 0 && time.Since(exitedAt) < s.jobWait
		}
		if s.killed || time.Since(exitedAt) >= limit && !isWorking {
			return e
		}
		poll = time.After(proc.PollInterval)
	}
}

func children() []int { return proc.Children(os.Getpid()) }

func (s *supervisor) countJobs() int {
	switch {
	case s.jobWait == 0:
		return 0
	case os.Getpid() != 1: // There is no PID namespace, so another process adopts the orphans.
		return proc.CountJobsInGroup(s.pid)
	}
	return proc.CountJobs(children)
}

// reapChildren reaps the command and all orphans, and sends the command's exit.
func reapChildren(command int, exited chan<- exit) {
	for {
		var e exit
		var pid int
		if pid, e.err = syscall.Wait4(-1, &e.status, 0, &e.used); e.err == syscall.EINTR {
			continue
		}
		if exited != nil && (pid == command || e.err != nil) {
			exited <- e
			exited = nil
		}
		if e.err != nil {
			return
		}
	}
}

func (s *supervisor) forward(sig syscall.Signal, isRunning bool) {
	switch sig {
	case syscall.SIGTERM:
		s.onTerminate()
		s.terminated = true
		tree := proc.ReadTree(children)
		s.found = append(s.found, tree.Terminate(s.pid)...)
	case syscall.SIGKILL:
		s.killed = true
		_ = syscall.Kill(-s.pid, sig)
		if isRunning {
			_ = syscall.Kill(s.pid, sig) // The command may have left its process group.
		}
	default:
		for _, pid := range proc.GroupReceivers(s.pid, sig) {
			_ = syscall.Kill(pid, sig)
		}
	}
}

func (s *supervisor) hasProcesses() bool {
	return proc.GroupExists(s.pid) || len(children()) > 0 || proc.AnyRunning(s.found)
}
