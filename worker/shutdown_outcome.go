package worker

import (
	"context"
	"errors"

	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
)

// watchShutdown records the start of a drain or a stop, unless ctx is done first. The signal that has
// started it may be on its way to the commands too.
func (w *Worker) watchShutdown(ctx context.Context, drain, stop <-chan struct{}) {
	select {
	case <-drain:
	case <-stop:
	case <-ctx.Done():
		return
	}
	w.shuttingDown.Store(true)
	w.launcher.ExpectShutdown()
}

// A commandEnd describes how a command has ended.
type commandEnd struct {
	guard.End
	cause error // why the command was stopped; nil if it exited by itself

	// askedToExit is true if the spec or a client has sent the command SIGTERM, SIGINT or SIGHUP.
	askedToExit bool
}

// blame makes a shutdown the cause of the exit, unless mw has stopped or signaled the command.
func (e *commandEnd) blame(shutdown error) {
	if e.cause == nil && !e.askedToExit {
		e.cause = shutdown
	}
}

// failIfSignalSuspected fails a success that may be the result of a signal from outside mw.
func (e *commandEnd) failIfSignalSuspected(r *task.Attempt) {
	if e.SignalSuspected && !e.askedToExit && r.Outcome == task.OutcomeDone {
		failSuccess(r, "the command exited with 0 soon after a stop signal to its parent process, mw guard, "+
			"and may have received that signal too; check whether its work is complete")
	}
}

var errContainerStopped = errors.New("the container was stopped by its runtime")

// maxContainerStops is the number of stopped containers on one worker at which a task fails. A command that
// signals the container's first process has the same effect as "docker stop", and would run again forever.
const maxContainerStops = 3

// limitContainerStops counts an attempt whose container was stopped, and fails it at the limit.
func (w *Worker) limitContainerStops(a *attempt, r *task.Attempt) {
	if w.containerStops.add(a.id()) >= maxContainerStops {
		warning.Clear(r)
		r.Outcome, r.Exit = task.OutcomeFailed, max(r.Exit, 1)
		r.Error = "the container was stopped repeatedly; check whether the command sends SIGTERM to its parent or to process 1"
	}
}

// endedByShutdown reports whether something other than mw has stopped the command.
func endedByShutdown(r *task.Attempt) bool {
	return r.Outcome == task.OutcomeInterrupted && warning.Has(*r, warning.Shutdown)
}
