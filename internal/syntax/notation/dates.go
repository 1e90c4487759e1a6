package notation

import (
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/sys/hostinfo"
)

// These are the layouts of a date, with and without a UTC offset. The seconds may have a fractional part.
var (
	zonedLayouts = []string{
		time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05 Z07:00",
		"2006-01-02T15:04:05Z0700", "2006-01-02 15:04:05 Z0700",
	}
	wallLayouts = []string{"2006-01-02 15:04:05", "2006-01-02 15:04", "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly}
)

// ZonedTime parses a date and time with a UTC offset.
func ZonedTime(text string) (time.Time, bool) { return parseTime(zonedLayouts, text) }

// WallTime parses a date with an optional time, but without a UTC offset. It returns the value as a time in UTC.
func WallTime(text string) (time.Time, bool) { return parseTime(wallLayouts, text) }

// TimeOfDay parses a time without a date.
func TimeOfDay(text string) (time.Time, bool) { return parseTime([]string{"15:04:05", "15:04"}, text) }

func parseTime(layouts []string, text string) (time.Time, bool) {
	text = strings.ToUpper(strings.Join(strings.Fields(text), " "))
	for _, layout := range layouts {
		if t, err := time.Parse(layout, text); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// PeriodStart parses the first instant of a period. The zone applies unless the text has a UTC offset.
func PeriodStart(text string, zone *time.Location) (time.Time, error) {
	if at, ok := ZonedTime(text); ok {
		return at, nil
	}
	wall, ok := WallTime(text)
	if !ok {
		return wall, fmt.Errorf("invalid time %.60q: use a form such as 2027-01-05 or '2027-01-05 03:00'", text)
	}
	return hostinfo.Instant(wall, zone), nil
}

// PeriodEnd is like [PeriodStart] for the last instant of a period. A date without a time means the end of that day.
func PeriodEnd(text string, zone *time.Location) (time.Time, error) {
	if day, ok := parseTime([]string{time.DateOnly}, text); ok {
		return hostinfo.FirstInstant(day.AddDate(0, 0, 1), zone).Add(-1), nil
	}
	return PeriodStart(text, zone)
}

// maxPlainNumber is the longest duration that [FilterTime] accepts without a unit. A larger number is probably a Unix
// time or a date such as 20270105, and would match far too much.
const maxPlainNumber = 9_999_999 * time.Second

// FilterTime parses the value of a filter such as --since: a duration before now, a date, a date with a time, or the
// last occurrence of a time of day. A date means the start of that day. The zone of now applies unless the text has a
// UTC offset.
func FilterTime(text string, now time.Time) (time.Time, error) {
	if ago, err := ParseDuration(text); err == nil && ago >= 0 && (ago <= maxPlainNumber || !plainNumber().MatchString(text)) {
		return now.Add(-ago), nil
	}
	if clock, ok := TimeOfDay(text); ok {
		year, month, day := now.Date()
		wall := clock.AddDate(year, int(month)-1, day-1)
		if at := hostinfo.Instant(wall, now.Location()); !at.After(now) {
			return at, nil
		}
		return hostinfo.Instant(wall.AddDate(0, 0, -1), now.Location()), nil
	}
	at, err := PeriodStart(text, now.Location())
	if err != nil || at.IsZero() { // The zero time would mean that there is no filter.
		return time.Time{}, fmt.Errorf("got %.60q, want a duration such as 2h, or a time such as 2027-01-05 or 2027-01-05T14:30:00Z", text)
	}
	return at, nil
}
