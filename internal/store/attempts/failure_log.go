package attempts

import (
	"sync"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
)

const (
	// A worker logs at most failureLogBurst failed attempts per failureLogWindow.
	failureLogBurst  = 10
	failureLogWindow = time.Minute

	// maxLoggedError is the maximum length of an attempt's error message in the log.
	maxLoggedError = 200

	failureMessage = "attempt failed"
)

// A FailureLog logs failed attempts with rate limiting. The first failure opens a window. When the
// window ends, one more line gives the number of failures that were suppressed.
//
// A FailureLog is safe for concurrent use.
type FailureLog struct {
	Log       zerolog.Logger
	Unlimited bool // turns off the rate limit

	mu       sync.Mutex  // protects the fields below
	failures int         // failures in the current window
	window   *time.Timer // ends the current window; nil if there is none
}

// Observe logs attempt number n of a command or its array element, if it failed. An empty status means
// that the task runs again.
func (f *FailureLog) Observe(id task.ID, n int, spec *task.Spec, r *task.Attempt, status task.Status) {
	askedForRetry := r.Exit == task.ExitAgain && status == ""
	failed := r.Outcome == task.OutcomeFailed || r.Outcome == task.OutcomeTimedOut || r.Outcome == task.OutcomeLost
	if askedForRetry || !failed || !f.allow() {
		return
	}
	e := f.Log.Warn().Str("task", string(id)).Int("attempt", n).Str("outcome", string(r.Outcome))
	if r.Exit != 0 {
		e.Int("exit", r.Exit)
	}
	for _, field := range [][2]string{{"handler", spec.Handler}, {"signal", r.Signal}, {"err", r.Error}} {
		if key, text := field[0], field[1]; text != "" {
			e.Str(key, text[:min(len(text), maxLoggedError)])
		}
	}
	e.Bool("retry", status == "").Msg(failureMessage)
}

// allow counts a failure and reports whether it may be logged.
func (f *FailureLog) allow() bool {
	if f.Unlimited {
		return true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.window == nil {
		f.window = time.AfterFunc(failureLogWindow, f.Flush)
	}
	f.failures++
	return f.failures <= failureLogBurst
}

// Flush ends the current window, and logs the number of suppressed failures, if any.
func (f *FailureLog) Flush() {
	f.mu.Lock()
	suppressed := f.failures - failureLogBurst
	if f.window != nil {
		f.window.Stop()
	}
	f.failures, f.window = 0, nil
	f.mu.Unlock()
	if suppressed > 0 {
		f.Log.Warn().Int("suppressed", suppressed).Msg("more attempts failed; list the failed tasks with mw ps --state failed")
	}
}
