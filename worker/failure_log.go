package worker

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
)

// A failureLog logs failed attempts with rate limiting. The first failure opens a window. When the
// window ends, one more line gives the number of failures that were suppressed.
//
// A failureLog is safe for concurrent use.
type failureLog struct {
	log zerolog.Logger

	mu       sync.Mutex  // protects the fields below
	failures int         // failures in the current window
	window   *time.Timer // ends the current window; nil if there is none
}

// observe logs attempt number n of a task or array element, if it failed. An empty status means
// that the task runs again.
func (f *failureLog) observe(id task.ID, n int, spec *task.Spec, r *task.Attempt, status task.Status) {
	failed := r.Outcome == task.OutcomeFailed || r.Outcome == task.OutcomeTimedOut || r.Outcome == task.OutcomeLost
	askedForRetry := r.Exit == task.ExitAgain && status == ""
	if !failed || askedForRetry || !f.allow() {
		return
	}
	e := f.log.Warn().Str("task", string(id)).Int("attempt", n).Str("outcome", string(r.Outcome))
	if r.Exit != 0 {
		e.Int("exit", r.Exit)
	}
	for _, field := range [][2]string{{"handler", spec.Handler}, {"signal", r.Signal}, {"err", r.Error}} {
		if key, text := field[0], field[1]; text != "" {
			e.Str(key, text[:min(len(text), maxLoggedError)])
		}
	}
	e.Bool("retry", status == "").Msg("attempt failed")
}

// allow counts a failure and reports whether it may be logged.
func (f *failureLog) allow() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.window == nil {
		f.window = time.AfterFunc(failureLogWindow, f.flush)
	}
	f.failures++
	return f.failures <= failureLogBurst
}

// flush ends the current window, and logs the number of suppressed failures, if any.
func (f *failureLog) flush() {
	f.mu.Lock()
	suppressed := f.failures - failureLogBurst
	if f.window != nil {
		f.window.Stop()
	}
	f.failures, f.window = 0, nil
	f.mu.Unlock()
	if suppressed > 0 {
		f.log.Warn().Int("suppressed", suppressed).Msg("more attempts failed; list the failed tasks with mw ps --state failed")
	}
}
