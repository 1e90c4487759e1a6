package notation

import (
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/sys/hostinfo"
)

// These are the layouts of a date, with and without a UTC offset. The seconds may have a fractional part.
var (
	zonedLayouts = []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05 Z07:00"}
	wallLayouts  = []string{"2006-01-02 15:04:05", "2006-01-02 15:04", "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly}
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
