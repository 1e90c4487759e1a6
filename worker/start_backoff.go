package worker

import "time"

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
