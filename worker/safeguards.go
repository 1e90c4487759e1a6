package worker

import (
	"bytes"
	"cmp"
	"errors"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/records/workerhealth"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// This file implements [task.Safeguards], and tracks the health that the worker publishes in its
// registration.

// A condition holds the reasons why a worker cannot run tasks. Each field matches the field of
// [task.Registration] with the same name.
type condition struct{ unhealthy, fault, failing string }

// A healthTracker holds the worker's [condition]. It is safe for concurrent use.
type healthTracker struct {
	changed chan struct{} // wakes the event loop; capacity 1

	mu     sync.Mutex
	now    condition
	streak workerhealth.Streak
}

func (h *healthTracker) condition() condition {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.now
}

// update calls change with the lock held, and wakes the event loop if the condition has changed.
func (h *healthTracker) update(change func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	before := h.now
	change()
	if h.now.failing = h.streak.Failing(); h.now != before {
		async.Wake(h.changed)
	}
}

// refuses reports whether the worker must hand back the attempt instead of starting it.
func (h *healthTracker) refuses(a *attempt) bool {
	c := h.condition()
	return c.unhealthy != "" || c.failing != "" && a.assigned.Brake
}

// passed records that an attempt has succeeded, or has been running for workerhealth.Quick.
func (h *healthTracker) passed() { h.update(func() { h.streak = workerhealth.Streak{} }) }

// setFault records why the worker cannot start any command. A nil error clears the fault.
func (h *healthTracker) setFault(err error) {
	h.update(func() {
		if err == nil {
			h.now.fault = ""
		} else if h.now.fault == "" { // keep the first text, because each error may name another file
			h.now.fault = workerhealth.CleanReason("cannot start tasks: " + err.Error())
		}
	})
}

// watch treats an attempt as proof of recovery once it has run for workerhealth.Quick. The caller
// must call the returned function when the attempt ends.
func (h *healthTracker) watch(isCommand bool) (stop func() bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.streak.Begun() && h.now.fault == "" {
		return func() bool { return false }
	}
	return time.AfterFunc(workerhealth.Quick, func() {
		if h.passed(); isCommand {
			h.setFault(nil)
		}
	}).Stop
}

// observe updates the streak with a finished attempt. Only attempts with the Brake safeguard extend
// it, so tasks that fail everywhere cause no updates of the registration.
func (h *healthTracker) observe(a *attempt, r *task.Attempt) {
	switch {
	case r.Ended.Sub(r.Started) >= workerhealth.Quick:
	case r.Outcome == task.OutcomeDone:
		h.passed()
	case a.assigned.Brake && isWorkersFailure(a, r):
		// Every viewer can read a worker's health, so the reason names the task instead of quoting its error.
		h.update(func() { h.streak.Fail(r.How() + " in task " + a.id().Short()) })
	}
}

// isWorkersFailure reports whether the attempt has failed in a way that the worker may have caused.
func isWorkersFailure(a *attempt, r *task.Attempt) bool {
	return r.Outcome == task.OutcomeFailed && a.fault == nil && r.Exit != task.ExitAgain && !r.Permanent && !a.skipsItself(r)
}

// failureText describes a failed attempt in one line.
func failureText(r *task.Attempt) string {
	stderr := bytes.TrimSpace(r.Stderr)
	if detail := cmp.Or(r.Error, string(stderr[bytes.LastIndexByte(stderr, '\n')+1:])); detail != "" {
		return r.How() + ": " + detail
	}
	return r.How()
}

// applySafeguards turns a failure into a declined attempt if the assignment permits that. When it
// is called, r.Declined is true if the command could not start on this worker.
func (a *attempt) applySafeguards(r *task.Attempt) {
	a.unstartable, r.Declined = r.Declined, false
	switch {
	case a.unstartable && a.assigned.MayDecline:
	case a.assigned.Probe && isWorkersFailure(a, r) && !a.spec.AtMostOnce:
		r.Error = "the attempt tested a failing worker, and " + failureText(r)
	default:
		return
	}
	r.Outcome, r.Declined, r.Again = task.OutcomeInterrupted, true, 0
}

// isLocal reports whether the error is from cannotStartHere.
func isLocal(err error) bool {
	_, ok := errors.AsType[localError](err)
	return ok
}
