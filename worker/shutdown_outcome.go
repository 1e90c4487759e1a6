package worker

import (
	"context"
	"errors"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
)

// watchDrain records the start of a graceful shutdown, unless ctx is done first. The signal that has
// started it may be on its way to the commands too.
func (w *Worker) watchDrain(ctx context.Context, drain <-chan struct{}) {
	select {
	case <-drain:
		w.shuttingDown.Store(true)
		w.launcher.ExpectShutdown()
	case <-ctx.Done():
	}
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

// shutdownCauses lists the causes with which something other than mw stops a command.
var shutdownCauses = []error{guard.ErrShutdown, errContainerStopped}

var errContainerStopped = errors.New("the container was stopped by its runtime")

// endedByShutdown reports whether one of the shutdownCauses has interrupted the attempt.
func endedByShutdown(r *task.Attempt) bool {
	for _, cause := range shutdownCauses {
		if r.Outcome == task.OutcomeInterrupted && r.Warning == cause.Error() {
			return true
		}
	}
	return false
}
