package placement

import (
	"time"

	"github.com/mwqueue/mw/task"
)

// RoundTimeout rounds a task's timeout up, by at most 15 minutes for a timeout of less than a day.
// Tasks with different timeouts are in different scheduling classes, and rounding bounds their number.
func RoundTimeout(timeout task.Duration) time.Duration {
	const day = 24 * time.Hour
	d, step := min(max(time.Duration(timeout), 0), 366*day), day
	switch {
	case d < time.Minute:
		step = time.Second
	case d < 2*time.Hour:
		step = time.Minute
	case d < day:
		step = 15 * time.Minute
	case d < 7*day:
		step = time.Hour
	}
	return (d + step - 1) / step * step
}

// HasTime reports whether a task that starts at the given time reaches its rounded timeout before the
// worker's deadline. A task without a timeout fits on every worker.
func HasTime(w *task.Registration, timeout time.Duration, now time.Time) bool {
	return timeout == 0 || w.Deadline.IsZero() || timeout <= w.Deadline.Sub(now)
}

// ImposedTimeout returns the time limit with which a queue replaces a task's own timeout, or 0 if it does not.
func ImposedTimeout(q *task.Queue, own task.Duration) task.Duration {
	switch {
	case own == 0 && q.DefaultTimeout > 0 && (q.MaxTimeout == 0 || q.DefaultTimeout < q.MaxTimeout):
		return q.DefaultTimeout
	case own == 0 || own > q.MaxTimeout:
		return q.MaxTimeout
	}
	return 0
}

// ExceedsMaxTimeout reports whether a task's timeout is too long for its queue. The scheduler has only rounded
// timeouts, so a task that exceeds the maximum by less than the rounding runs with the maximum instead.
func ExceedsMaxTimeout(q *task.Queue, own task.Duration) bool {
	return q.MaxTimeout > 0 && RoundTimeout(own) > RoundTimeout(q.MaxTimeout)
}

// TimeoutOf returns an attempt's time limit, given its assignment and the timeout in its spec.
func TimeoutOf(a *task.Assignment, own task.Duration) task.Duration {
	if a.Timeout > 0 && (own == 0 || own > a.Timeout) {
		return a.Timeout
	}
	return own
}
