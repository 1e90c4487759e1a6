package api

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A Period filters tasks by time; see [submit.Query]. Its fields are pointers, so that an empty value is an error.
type Period struct {
	Since *string `query:"since" doc:"Return only the tasks that ended at or after this time. Unfinished tasks match by their submission. The value is an RFC 3339 time, a date in UTC, or a duration before now such as 2h."`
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

// A Page holds the bounds of one page of a listing.
type Page struct {
	Since, Until time.Time
	Before       task.ID // the last task of the previous page
}

// originMark separates a cursor's task from the origin of a relative period, which is in Unix milliseconds. Without the
// origin, a period such as "2h" would move between the pages of one listing.
const originMark = "@"

// Page parses a period with a cursor, which is empty, a task's ID or the result of [Period.NextCursor].
func (p Period) Page(cursor string, now time.Time) (page Page, err error) {
	last, origin, hasOrigin := strings.Cut(cursor, originMark)
	millis := now.UnixMilli()
	if hasOrigin {
		millis, err = strconv.ParseInt(origin, 10, 64)
	}
	if cursor != "" && err == nil {
		page.Before, err = task.ParseID(last)
	}
	if err != nil {
		return page, fmt.Errorf("cursor: got %.60q, want the field next of the previous page", cursor)
	}
	now = time.UnixMilli(millis).UTC()
	if p.Since != nil {
		if page.Since, err = notation.FilterTime(*p.Since, now); err != nil {
			return page, fmt.Errorf("since: %w", err)
		}
	}
	if p.Until != nil {
		if page.Until, err = notation.FilterTime(*p.Until, now); err != nil {
			return page, fmt.Errorf("until: %w", err)
		}
	}
	return page, submit.Query{Since: page.Since, Until: page.Until}.CheckPeriod()
}

// NextCursor returns the cursor of the page that follows the task "last", or "" if that ID is empty. The other
// parameters are those of [Period.Page].
func (p Period) NextCursor(last task.ID, cursor string, now time.Time) task.ID {
	if last == "" || !isRelative(p.Since) && !isRelative(p.Until) {
		return last
	}
	_, origin, _ := strings.Cut(cursor, originMark)
	return last + originMark + task.ID(cmp.Or(origin, strconv.FormatInt(now.UnixMilli(), 10)))
}

func isRelative(text *string) bool {
	if text == nil {
		return false
	}
	_, err := notation.PeriodStart(*text, time.UTC)
	return err != nil
}
