package task

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

const (
	// MaxRetries is the highest [Spec].Retries.
	MaxRetries = 1000

	// ExitAgain is the exit code with which a command requests a retry that does not count against
	// [Spec].Retries. It is EX_TEMPFAIL from sysexits.h.
	ExitAgain = 75

	// exitTimedOut represents a timeout in [ExitCodes]. "mw submit" exits with the same code after
	// a timeout.
	exitTimedOut = 124
)

// Backoff configures exponential backoff between retries. First is the initial delay, which doubles
// after each failure, and Most is the maximum delay. Random jitter shortens each delay by up to
// 25%, so that tasks that failed together do not retry together.
//
// The default for First is 1 s. The default for Most is 10 minutes or First, whichever is longer.
type Backoff struct {
	First Duration `json:"first,omitzero"` // the first delay, which doubles after each failure; default: 1s
	Most  Duration `json:"most,omitzero"`  // the longest delay; default: 10m or First, whichever is longer
}

// delay returns the time to wait after the failure with the given number, counted from 1. The
// "random" parameter, between 0 and 1, provides the jitter.
func (b Backoff) delay(number int, random float64) Duration {
	first := b.First
	if first == 0 {
		first = Duration(time.Second)
	}
	most := b.Most
	if most == 0 {
		most = max(first, Duration(10*time.Minute))
	}
	wait := min(float64(first)*math.Pow(2, float64(number-1)), float64(min(most, maxDuration)))
	return Duration(time.Duration(wait * (1 - random/4)).Round(time.Millisecond))
}

func (b Backoff) validate() error {
	switch {
	case b.First < 0 || b.Most < 0:
		return errors.New("task: spec: backoff is negative")
	case b.Most != 0 && b.Most < b.First:
		return errors.New("task: spec: the first backoff delay exceeds the maximum delay")
	}
	return nil
}

// ExitCodes is a set of exit codes from 0 to 255. Each entry is a code such as "75" or a range such
// as "130-140". A command killed by signal n has code 128+n, and a timeout has code 124.
type ExitCodes []string

// Has reports whether the set contains code.
func (c ExitCodes) Has(code int) bool {
	for _, text := range c {
		if first, last, err := parseExitCodes(text); err == nil && first <= code && code <= last {
			return true
		}
	}
	return false
}

func (c ExitCodes) validate() error {
	if len(c) > 256 {
		return fmt.Errorf("task: spec: %d exit codes are listed, but only 256 exist", len(c))
	}
	for _, text := range c {
		if _, _, err := parseExitCodes(text); err != nil {
			return err
		}
	}
	return nil
}

func parseExitCodes(text string) (first, last int, err error) {
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	first, err1 := strconv.Atoi(from)
	last, err2 := strconv.Atoi(to)
	if err1 != nil || err2 != nil || first < 0 || last > 255 || first > last {
		return 0, 0, fmt.Errorf("task: spec: invalid exit code %.40q: want a number from 0 to 255, such as 75, or a range such as 130-140", text)
	}
	return first, last, nil
}

func (s *Spec) validateRetries() error {
	switch {
	case s.Retries < 0 || s.Retries > MaxRetries:
		return fmt.Errorf("task: spec: %d retries, must be from 0 to %d", s.Retries, MaxRetries)
	case s.Retries == 0 && (s.Backoff != Backoff{} || len(s.RetryOn)+len(s.FailOn) > 0):
		return errors.New("task: spec: backoff, retry_on and fail_on have no effect unless retries is set")
	}
	return errors.Join(s.Backoff.validate(), s.RetryOn.validate(), s.FailOn.validate())
}

// Conclude decides whether a task finishes or is retried after the given attempt. It returns the
// attempt with its Charged and Again fields updated, and the task's final state. The state is "" if
// the task runs again; the caller then records the attempt without a status.
//
// If a handler has set a.Again, that delay overrides the spec's Backoff. If the exit code is also
// [ExitAgain], the task runs again even if the spec has no Retries.
//
// The number parameter is the attempt's number, and the "charged" parameter is the previous
// attempt's Charged field. The "random" parameter, between 0 and 1, provides jitter.
//
// Workers call Conclude for every attempt that they record. Masters finish tasks for other reasons:
// cancellation, rejection, or too many worker crashes.
func (s Spec) Conclude(a Attempt, number, charged int, random float64) (Attempt, Status) {
	a.Charged = charged
	switch a.Outcome {
	case OutcomeDone:
		return a, StatusDone
	case OutcomeCancelled:
		return a, StatusCancelled
	case OutcomeExpired:
		return a, StatusExpired
	case OutcomeFailed, OutcomeTimedOut:
		if a.Awaits != "" && !s.AtMostOnce { // FailOn does not apply to a suspension.
			return a, ""
		}
		asked := a.Again
		a.Again = 0
		if s.Retries == 0 && (a.Exit != ExitAgain || asked == 0 || s.AtMostOnce) {
			return a, Status(a.Outcome)
		}
		again, free := s.retryPolicy(a)
		// Only charged attempts lengthen the backoff of a failure. The backoff after ExitAgain grows
		// with every attempt, because such retries are unlimited.
		step := number
		if !free {
			a.Charged++
			step = a.Charged
		}
		if !again || a.Permanent || a.Charged > s.Retries {
			return a, Status(a.Outcome)
		}
		a.Again = cmp.Or(asked, s.Backoff.delay(step, random))
		return a, ""
	}
	if s.AtMostOnce {
		return a, StatusLost
	}
	return a, "" // a lost or interrupted task runs again immediately
}

// retryPolicy reports whether the failed attempt's exit code is retryable, and whether the retry is
// free, meaning that it does not count against Retries.
func (s *Spec) retryPolicy(a Attempt) (again, free bool) {
	code := a.Exit
	if a.Outcome == OutcomeTimedOut {
		code = exitTimedOut
	}
	switch {
	case s.FailOn.Has(code):
		return false, false
	case code == ExitAgain:
		return true, true
	}
	return len(s.RetryOn) == 0 || s.RetryOn.Has(code), false
}

// IsFree reports whether the attempt counts neither against [Spec].Retries nor as a worker crash. A
// task can have any number of such attempts, so only some of their records are kept.
func (a Attempt) IsFree() bool {
	return a.Outcome == OutcomeInterrupted || a.Outcome == OutcomeFailed && a.Exit == ExitAgain && a.Again > 0
}
