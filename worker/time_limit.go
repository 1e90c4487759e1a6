package worker

import (
	"context"
	"errors"
	"time"
)

// A timeLimit enforces the timeout of a command. While the command runs, it is guarded by commandTable.mu.
type timeLimit struct {
	timeout time.Duration // counted from the attempt's start; 0 after the limit was removed
	timer   *time.Timer
}

// withTimeLimit returns a context that ends at the attempt's timeout. Only a command's limit can be extended.
func (w *Worker) withTimeLimit(ctx context.Context, a *attempt) (context.Context, func()) {
	timeout := time.Duration(a.spec.Timeout)
	if w.isFunction(&a.spec) {
		return context.WithDeadlineCause(ctx, a.started.Add(timeout), ErrTimedOut)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	a.limit = &timeLimit{timeout, time.AfterFunc(timeout-time.Since(a.started), func() { cancel(ErrTimedOut) })}
	return ctx, func() { a.limit.stop(); cancel(nil) }
}

// stop cancels the timer. A nil timeLimit has none.
func (l *timeLimit) stop() {
	if l != nil {
		l.timer.Stop()
	}
}

func (a *attempt) timeout() time.Duration {
	if a.limit != nil {
		return a.limit.timeout
	}
	return time.Duration(a.spec.Timeout)
}

// deadline returns when the attempt times out or expires, or zero if it does neither.
func (a *attempt) deadline() time.Time {
	if at := a.started.Add(a.timeout()); a.timeout() > 0 && (a.expires.IsZero() || at.Before(a.expires)) {
		return at
	}
	return a.expires
}

// extendLocked raises the command's time limit, or removes it if the timeout is 0.
func (c *runningCommand) extendLocked(timeout time.Duration, workerDeadline time.Time) error {
	end := c.started.Add(timeout)
	switch old := c.timeout(); {
	case timeout == old:
		return nil
	case old == 0 || 0 < timeout && timeout < old:
		return errors.New("the time limit of a running task can only be extended")
	case !workerDeadline.IsZero() && end.After(workerDeadline):
		return errors.New("the worker exits before the new time limit")
	case c.ctx.Err() != nil || !c.limit.timer.Stop():
		return errors.New("the task is already being stopped")
	}
	if c.limit.timeout = timeout; timeout > 0 {
		c.limit.timer.Reset(time.Until(end))
	}
	c.scheduleSignalLocked(c.deadline(), time.Now())
	return nil
}

// scheduleSignalLocked schedules the signal that precedes the deadline, unless it was due before the given time.
// The zero deadline cancels the signal.
func (c *runningCommand) scheduleSignalLocked(deadline, since time.Time) {
	wasPending := c.signalTimer != nil && c.signalTimer.Stop()
	s := c.spec.Signal
	if s == nil || deadline.IsZero() {
		return
	}
	at := c.launch.began.Add(signalDelay(deadline.Sub(c.launch.began), time.Duration(s.Before)))
	if wasPending || !at.Before(since) {
		c.signalTimer = time.AfterFunc(time.Until(at), func() {
			_, _ = c.signal(s.Name, s.To) // If no process receives the signal, the time limit still applies.
		})
	}
}
