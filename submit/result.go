package submit

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Exit codes that mw reserves for itself.
const (
	exitMapped   = 123 // replaces a command's exit code that collides with a reserved code
	exitTimedOut = 124
	exitNotRun   = 125 // the command produced no outcome
)

// A Result is the final outcome of a task.
type Result struct {
	ID       task.ID
	Status   task.Status
	Ended    time.Time    // when the status was recorded, by the service's clock
	Attempts int          // number of the last attempt; 0 if there was none
	Last     task.Attempt // the last attempt; zero if there was none
}

// ExitCode returns the exit code that a program should use to report the task's result:
//
//	done                      0
//	failed, exit 1 to 123     the command's code
//	failed, exit 124, 125     123, because these codes are reserved (see below)
//	failed, exit 126, 127     the command's code: not executable, or not found on the worker
//	failed, exit 128 to 255   the command's code: a shell's report of a signal
//	failed by signal n        128+n
//	failed without a code     1: a handler returned an error, or array elements failed
//	timed_out, expired        124
//	any other status          125: cancelled, dead, lost, skipped
func (r Result) ExitCode() int {
	switch r.Status {
	case task.StatusDone:
		return 0
	case task.StatusTimedOut, task.StatusExpired:
		return exitTimedOut
	case task.StatusFailed:
		return failedCode(r.Last)
	}
	return exitNotRun
}

func failedCode(a task.Attempt) int {
	if n, ok := signalNumber(a.Signal); ok {
		return 128 + n
	}
	switch {
	case a.Exit == exitTimedOut || a.Exit == exitNotRun:
		return exitMapped
	case a.Exit >= 1 && a.Exit <= 255:
		return a.Exit
	}
	return 1
}

// signalNumber parses a signal given as "SIGKILL", "KILL" or "9".
func signalNumber(name string) (int, bool) {
	if n, err := strconv.Atoi(name); err == nil {
		return n, 0 < n && n < 128
	}
	name = strings.ToUpper(name)
	if !strings.HasPrefix(name, "SIG") {
		name = "SIG" + name
	}
	n := int(unix.SignalNum(name))
	return n, n > 0
}

// Explain returns a one-line explanation of the result. It returns "" if the command exited by
// itself and ExitCode returns the command's own code.
func (r Result) Explain() string {
	if text := r.explainElements(); text != "" {
		return text
	}
	switch r.Status {
	case task.StatusDone:
		return ""
	case task.StatusFailed:
		return r.explainFailed()
	case task.StatusTimedOut:
		if r.Last.Permanent && r.Last.Error != "" { // The error explains why there is no retry.
			return fmt.Sprintf("%s timed out: %s", r.ID, r.Last.Error)
		}
		return fmt.Sprintf("%s timed out", r.ID)
	case task.StatusCancelled:
		if strings.HasPrefix(r.Last.Error, "replaced by ") { // by a debounced submit
			return fmt.Sprintf("%s was cancelled: %s", r.ID, r.Last.Error)
		}
		return fmt.Sprintf("%s was cancelled", r.ID)
	case task.StatusExpired:
		return fmt.Sprintf("%s expired: %s", r.ID, r.expiryCause())
	case task.StatusSkipped:
		return fmt.Sprintf("%s was skipped: %s", r.ID, r.Last.Error)
	case task.StatusLost:
		return fmt.Sprintf("%s is lost: its worker %s died or was stopped, and an at-most-once task is not retried", r.ID, r.Last.Worker)
	case task.StatusDead:
		return fmt.Sprintf("%s is dead: too many workers died while running it, most recently %s", r.ID, r.Last.Worker)
	}
	return fmt.Sprintf("%s has the unknown status %q", r.ID, string(r.Status))
}

func (r Result) expiryCause() string {
	isFromMaster := r.Last.Outcome == task.OutcomeExpired && r.Last.Worker == "" // as for a workflow without steps
	if isWorkflow := len(r.Last.Steps) > 0 || isFromMaster; isWorkflow && r.Last.Error != "" {
		return r.Last.Error
	}
	return "it did not finish before its deadline"
}

// explainElements reports how many elements of a failed array failed. It returns "" for any other
// result.
func (r Result) explainElements() string {
	c := array.ParseCounts(r.Last.Elements)
	if c.Failures() == 0 || r.Status != task.StatusFailed {
		return ""
	}
	return fmt.Sprintf("%s: %d of %d elements failed", r.ID, c.Failures(), c.All())
}

func (r Result) explainFailed() string {
	a := r.Last
	switch code := failedCode(a); {
	case a.Error != "":
		return fmt.Sprintf("%s failed: %s", r.ID, a.Error)
	case a.Signal != "":
		return fmt.Sprintf("%s was killed by %s", r.ID, a.Signal)
	case r.Attempts == 0 || a.Exit == 0:
		return fmt.Sprintf("%s failed without an exit code", r.ID)
	case code == exitMapped && a.Exit != exitMapped:
		return fmt.Sprintf("%s exited %d, reported as %d because mw reserves exit code %d", r.ID, a.Exit, code, a.Exit)
	case code != a.Exit:
		return fmt.Sprintf("%s exited %d, reported as %d", r.ID, a.Exit, code)
	}
	return ""
}
