package worker

import "time"

// A worker that fails to start tasks backs off, so that the tasks it hands back go to other
// workers. The maximum delay is shorter than the master's own backoff for such a worker, so the
// worker is ready when the next task arrives.
const (
	minStartBackoff = time.Second
	maxStartBackoff = 8 * time.Second
)

// startBackoff pauses a worker after faults that prevent attempts from starting. It reads no clock,
// and is owned by Run.
type startBackoff struct {
	until time.Time     // no attempt starts before this time
	pause time.Duration // the most recent delay; 0 while the worker is healthy
}

// failed records that a fault of the worker prevented an attempt from starting. It reports whether
// the worker was healthy before.
func (c *startBackoff) failed(now time.Time) (first bool) {
	if now.Before(c.until) {
		return false // the attempt started before the current pause
	}
	first = c.pause == 0
	c.pause = min(max(2*c.pause, minStartBackoff), maxStartBackoff)
	c.until = now.Add(c.pause)
	return first
}

// passed records that a command ran, or failed for reasons of its own. It reports whether this ends
// a series of failures.
func (c *startBackoff) passed(now time.Time) (recovered bool) {
	if c.pause == 0 || now.Before(c.until) {
		return false
	}
	*c = startBackoff{}
	return true
}

func (c *startBackoff) pausing(now time.Time) bool { return now.Before(c.until) }
