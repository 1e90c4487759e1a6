package submit

import (
	"fmt"
	"time"
)

// HasPeriod reports whether q filters by time.
func (q Query) HasPeriod() bool { return !q.Since.IsZero() || !q.Until.IsZero() }

// CheckPeriod returns an error if no time lies between q.Since and q.Until.
func (q Query) CheckPeriod() error {
	if q.Since.IsZero() || q.Until.IsZero() || q.Since.Before(q.Until) {
		return nil
	}
	return fmt.Errorf("since (%s) is not before until (%s)", q.Since.Format(time.RFC3339), q.Until.Format(time.RFC3339))
}

// MatchesPeriod reports whether q.Since and q.Until match a task. The ended parameter is zero for an unfinished task.
// An unreadable task has no times, and matches no period.
func (q Query) MatchesPeriod(submitted, ended time.Time) bool {
	at := ended
	if at.IsZero() {
		at = submitted
	}
	return !q.HasPeriod() || !at.IsZero() && !at.Before(q.Since) && (q.Until.IsZero() || at.Before(q.Until))
}
