package worker

import "time"

// An attempt can fail to start for three reasons. The type of the error selects what happens:
//
//	cause                            error                   effect
//	the worker, for every task       any other error         the task is handed back; the worker pauses
//	the worker, for this task only   from cannotStartHere    another worker gets the task, if there is one
//	the task, on every worker        startError              the attempt fails

// A startError means that a command could not be started, although the worker can start other
// commands. It carries the exit code to record.
type startError struct {
	exit int
	err  error
}

func (e *startError) Error() string { return e.err.Error() }
func (e *startError) Unwrap() error { return e.err }

// A localError marks the cause of a startError as specific to this worker.
type localError struct{ error }

func (e localError) Unwrap() error { return e.error }

// cannotStartHere returns the error for a command that this worker cannot start, although another
// worker might. An example is a missing working directory. The exit code is recorded if no worker
// can start the command.
func cannotStartHere(exit int, err error) error { return &startError{exit, localError{err}} }

// A worker that fails to start tasks backs off, so that the tasks it hands back go to other
// workers. The master also backs off from such a worker. The maximum delay here is shorter than the
// master's, so the worker is ready when the next task arrives.
const (
	minStartBackoff = time.Second
	maxStartBackoff = 8 * time.Second
)

// startBackoff pauses a worker after local problems that prevent attempts from starting. It reads
// no clock, and is owned by [Worker.Run].
type startBackoff struct {
	until time.Time     // no attempt starts before this time
	pause time.Duration // the most recent delay; 0 while the worker is healthy
}

// failed records that a problem on this worker prevented an attempt from starting. It reports
// whether this is the first failure of a series.
func (c *startBackoff) failed(now time.Time) (first bool) {
	if now.Before(c.until) {
		return false // this attempt began before the current pause, so do not extend the pause
	}
	first = c.pause == 0
	c.pause = min(max(2*c.pause, minStartBackoff), maxStartBackoff)
	c.until = now.Add(c.pause)
	return first
}

// passed records that a command ran, or that it failed through no fault of the worker. It reports
// whether this ends a series of start failures.
func (c *startBackoff) passed(now time.Time) (recovered bool) {
	if c.pause == 0 || now.Before(c.until) {
		return false
	}
	*c = startBackoff{}
	return true
}

func (c *startBackoff) pausing(now time.Time) bool { return now.Before(c.until) }
