package worker

import (
	"errors"
	"time"

	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/records"
)

// These are the causes with which a preemption stops an attempt.
var (
	errPreempted = errors.New("preempted by a task of another queue")

	// errPreemptedForGood ends the task as cancelled.
	errPreemptedForGood = errors.New(warning.PreemptedCancelledPhrase)
)

// preemptLocked stops the command for another task. If the request allows a notice, the command first receives its
// spec's signal, and any exit after that signal counts as the preemption. The master repeats its requests, so only the
// first call has an effect.
func (t *commandTable) preemptLocked(c *runningCommand, r records.SignalRequest) {
	cause := errPreempted
	if c.spec.AtMostOnce {
		cause = errPreemptedForGood
	}
	s := c.spec.Signal
	var lead time.Duration // the time until SIGTERM
	switch {
	case c.announced != nil:
	case s == nil || r.Notice <= 0 || c.launch == nil || c.ctx.Err() != nil:
		c.stop(cause) // A command that has just finished or timed out keeps its outcome.
	default:
		c.announced, lead = cause, min(time.Duration(s.Before), r.Notice)
		c.scheduleSignalLocked(time.Time{}, time.Time{})
		go t.stopAfterNotice(c, cause, lead) // Exits with the command.
	}
	// The notice also limits the task's own grace period, with which its owner could delay the preemption.
	maxGrace := max(r.Notice, t.defaultGrace)
	if r.Notice > 0 && time.Duration(c.spec.Grace) > maxGrace && c.launch != nil && c.killTimer == nil {
		c.killTimer = time.AfterFunc(lead+maxGrace, c.kill)
	}
}

// stopAfterNotice sends the spec's signal, and stops the command after the notice period. It does not wait if no process
// has received the signal.
func (t *commandTable) stopAfterNotice(c *runningCommand, cause error, notice time.Duration) {
	defer c.stop(cause)
	if sent, _ := c.signal(c.spec.Signal.Name, c.spec.Signal.To); !sent {
		t.mu.Lock()
		defer t.mu.Unlock()
		c.announced = nil
		return
	}
	select {
	case <-time.After(notice):
	case <-c.ctx.Done():
	}
}
