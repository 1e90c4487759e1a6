package step

import (
	"errors"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/proc"
)

// signalLag is how much later than a rank this process may receive a SIGTERM that was sent to both.
const signalLag = time.Second

// A termination records the signals that end a step.
type termination struct {
	mu      sync.Mutex     // held while signals are sent; protects the fields below
	begun   bool           // the ranks have received SIGTERM
	isFinal bool           // that SIGTERM was the node's own, so the attempt is ending
	over    bool           // the ranks have received SIGKILL
	found   []proc.Process // the ranks and their descendants at the time of SIGTERM
}

// stop sends SIGTERM to the ranks because the attempt is ending on this node. The launcher's node also stops, and
// its SIGTERM may arrive before or after this call. The ranks receive only the first of the two, because many
// programs abort their cleanup on a second signal.
func (n *nodeStep) stop() {
	t := &n.termination
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.begun {
		n.signalLocked(syscall.SIGTERM)
		t.isFinal = true
	}
}

// signal sends a signal to the ranks' process groups, unless the step has ended. SIGTERM and a following
// SIGKILL also reach the descendants that have left those groups.
func (n *nodeStep) signal(sig syscall.Signal) {
	n.termination.mu.Lock()
	defer n.termination.mu.Unlock()
	n.signalLocked(sig)
}

func (n *nodeStep) signalLocked(sig syscall.Signal) {
	t := &n.termination
	if t.over || t.isFinal && sig == syscall.SIGTERM {
		return
	}
	t.begun, t.over = t.begun || sig == syscall.SIGTERM, sig == syscall.SIGKILL
	for _, p := range n.ranks {
		switch pid := p.cmd.Process.Pid; {
		case !p.hasGroup():
		case sig != syscall.SIGTERM:
			_ = syscall.Kill(-pid, sig)
		default:
			tree := proc.ReadTree(func() []int { return []int{pid} })
			t.found = append(t.found, tree.Terminate(pid)...)
		}
	}
	if t.over {
		for _, p := range t.found {
			_ = p.Signal(sig)
		}
	}
}

// awaitLeftovers waits for the process substitutions of a rank that has exited, and up to jobWait for its background
// jobs, unless the step is stopped. It reports whether an unfinished job fails the rank.
func (n *nodeStep) awaitLeftovers(p *process, jobWait time.Duration) (failed bool) {
	group, exitedAt := p.cmd.Process.Pid, time.Now()
	filters := proc.NewFilterWait(p.cmd.Args)
	hasJobs := func() bool { return jobWait > 0 && p.hasGroup() && proc.CountJobsInGroup(group) > 0 }
	// A program's own helpers, such as those of Python's multiprocessing, also die of SIGHUP, but lose no work.
	losesJobs := func() bool { return hasJobs() || p.hangup != nil && filters.MayHaveJobs() && p.hangup.reap() }
	for p.hasGroup() && filters.PendingInGroup(group) || time.Since(exitedAt) < jobWait && hasJobs() {
		if n.termination.isSignaled() {
			return losesJobs()
		}
		time.Sleep(proc.PollInterval)
	}
	if losesJobs() {
		n.stream.send(frameStderr, p.id, []byte(unfinishedJobError))
		return true
	}
	if filters.Unfinished() {
		n.stream.send(frameStderr, p.id, []byte(unfinishedFilterWarning))
	}
	return false
}

const unfinishedJobError = "mw: killed the processes that the command left running; " +
	"end the command with \"wait\" to let background jobs finish, or stop them with \"kill\"\n"

const unfinishedFilterWarning = "srun: warning: a process that reads from a pipe is killed when the step ends; " +
	"end the command with \"wait\" to let it finish\n"

func (t *termination) isSignaled() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.begun || t.over
}

// awaitCleanup waits until the descendants of terminated ranks have exited or have received SIGKILL.
// The codes are the exit codes of all ranks.
func (n *nodeStep) awaitCleanup(codes []int) {
	var expectUntil time.Time
	if slices.Contains(codes, 128+int(syscall.SIGTERM)) {
		expectUntil = time.Now().Add(signalLag)
	}
	for n.isCleaningUp(time.Now().Before(expectUntil)) {
		time.Sleep(proc.PollInterval)
	}
}

func (n *nodeStep) isCleaningUp(expectsSignal bool) bool {
	t := &n.termination
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.over || !t.begun && !expectsSignal {
		return false
	}
	return slices.ContainsFunc(n.ranks, (*process).hasGroup) || proc.AnyRunning(t.found)
}

// hasGroup reports whether the rank's process group exists. A rank may exit hours before its step, and another
// task may then get its PID.
func (p *process) hasGroup() bool {
	pid := p.cmd.Process.Pid
	isReused := errors.Is(p.cmd.Process.Signal(syscall.Signal(0)), os.ErrProcessDone) && syscall.Kill(pid, 0) == nil
	return !isReused && proc.GroupExists(pid)
}
