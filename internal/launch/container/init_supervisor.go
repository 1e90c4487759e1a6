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
	onTerminate func() // called before SIGTERM is forwarded

	terminated, killed bool
	found              []proc.Process // the processes that have received SIGTERM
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
// the other processes, at most for the grace period. After a normal exit, it waits for filters.
func (s *supervisor) wait(signals <-chan os.Signal) (e exit) {
	exited := make(chan exit, 1)
	go reapChildren(s.pid, exited)
	var exitedAt time.Time
	var poll <-chan time.Time
	var filters *proc.FilterWait
	orphans := func() []int { return proc.Children(os.Getpid()) }
	for {
		select {
		case sig := <-signals:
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
		hasFilters := !s.terminated && !e.status.Signaled() && filters.Pending(orphans)
		if s.killed || time.Since(exitedAt) >= limit && !hasFilters || !s.hasProcesses() {
			return e
		}
		poll = time.After(proc.PollInterval)
	}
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
		tree := proc.ReadTree(func() []int { return proc.Children(os.Getpid()) })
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
	return proc.GroupExists(s.pid) || len(proc.Children(os.Getpid())) > 0 || proc.AnyRunning(s.found)
}
