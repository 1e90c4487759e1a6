package workerhealth

import "time"

const (
	// StreakLimit is the number of consecutive quick failures after which a worker is failing.
	StreakLimit = 3

	// Quick is the run time below which a failure counts toward a streak. An attempt that runs for
	// longer shows that the worker can run tasks.
	Quick = 5 * time.Second
)

// A Streak counts a worker's consecutive quick failures. The zero value has no failures.
type Streak struct {
	failures int
	reason   string
}

// Fail counts a quick failure.
func (s *Streak) Fail(reason string) {
	if s.failures < StreakLimit {
		s.failures, s.reason = s.failures+1, CleanReason(reason)
	}
}

// Begun reports whether the streak has any failure.
func (s *Streak) Begun() bool { return s.failures > 0 }

// Failing returns the reason of the failure that reached [StreakLimit], or "" if the streak is
// shorter. Later failures do not change the reason, so they cause no writes.
func (s *Streak) Failing() string {
	if s.failures < StreakLimit {
		return ""
	}
	return s.reason
}
