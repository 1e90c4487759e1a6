package api

import (
	"fmt"
	"time"

	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/submit"
)

// A Period filters tasks by time; see [submit.Query]. Its fields are pointers, so that an empty value is an error.
type Period struct {
	Since *string `query:"since" doc:"Return only the tasks that ended at or after this time, or were submitted then if they are unfinished. An RFC 3339 time, a date in UTC, or a duration before now such as 2h."`
	Until *string `query:"until" doc:"Like since, for the tasks before this time."`
}

// NewPeriod converts two times to their HTTP form. It omits a zero time.
func NewPeriod(since, until time.Time) Period {
	format := func(t time.Time) *string {
		if t.IsZero() {
			return nil
		}
		return new(t.UTC().Format(time.RFC3339Nano))
	}
	return Period{format(since), format(until)}
}

// Bounds is the inverse of [NewPeriod]. A duration counts back from now.
func (p Period) Bounds(now time.Time) (since, until time.Time, err error) {
	if p.Since != nil {
		if since, err = notation.FilterTime(*p.Since, now.UTC()); err != nil {
			return since, until, fmt.Errorf("since: %w", err)
		}
	}
	if p.Until != nil {
		if until, err = notation.FilterTime(*p.Until, now.UTC()); err != nil {
			return since, until, fmt.Errorf("until: %w", err)
		}
	}
	return since, until, submit.Query{Since: since, Until: until}.CheckPeriod()
}
