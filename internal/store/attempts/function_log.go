package attempts

import (
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
)

// retryLatency is how long it may take to report a failure and to deliver its retry. The Python and Node.js packages
// use the same value.
const retryLatency = 250 * time.Millisecond

// A FunctionEnd describes an attempt of a Go handler that has neither succeeded nor postponed its task. Its texts
// must be masked.
type FunctionEnd struct {
	Worker  string  // the instance
	Task    task.ID // with the number of the element
	Handler string
	Attempt int
	Outcome task.Outcome
	Exit    int // 0 on a remote worker
	Error   string
	Stack   []byte // of a panic
	Cause   error  // why the worker has stopped the handler, or nil

	Retry   bool          // the retry policy runs the task again
	Delay   time.Duration // before the retry
	Expires time.Time     // the task's expiry time, or zero
}

// ObserveFunction writes an attempt's only entry, by the rules in docs/guides/retries.md. Cancellations and
// interruptions do not count toward the rate limit, so that a shutdown cannot hide a failure.
func (f *FailureLog) ObserveFunction(end FunctionEnd) {
	if end.Outcome == task.OutcomeCancelled || end.Outcome == task.OutcomeInterrupted || f.allow() {
		end.write(&f.Log)
	}
}

func (f FunctionEnd) write(log *zerolog.Logger) {
	isCancelled, isInterrupted := f.Outcome == task.OutcomeCancelled, f.Outcome == task.OutcomeInterrupted
	// Only the master sees an expiry during the backoff, so no later entry would report it.
	expiresFirst := !isInterrupted && !f.Expires.IsZero() && time.Until(f.Expires) <= f.Delay+retryLatency
	retry := f.Retry && !expiresFirst

	// Even a final failure is a warning. An application may submit a task for each error in its log, and the failure of
	// that task would then start an endless chain.
	level, message := zerolog.WarnLevel, failureMessage
	if isCancelled && len(f.Stack) == 0 {
		level = zerolog.InfoLevel
	}
	if isCancelled {
		message = "task cancelled"
	}
	e := log.WithLevel(level).Str("worker", f.Worker).Str("task", string(f.Task)).Str("handler", f.Handler).
		Int("attempt", f.Attempt).Str("outcome", string(f.Outcome)).Bool("retry", retry)
	switch {
	case f.Retry && expiresFirst:
		e.Str("cause", "no time left for a retry")
	case isInterrupted && f.Cause != nil:
		e.Str("cause", f.Cause.Error())
	}
	if f.Exit != 0 {
		e.Int("exit", f.Exit)
	}
	if f.Error != "" {
		e.Str("err", f.Error[:min(len(f.Error), MaxErrorText)])
	}
	if len(f.Stack) > 0 {
		e.Bytes("stack", f.Stack)
	}
	e.Msg(message)
}
