// Package timetable parses cron expressions and computes their due times. It never reads the clock.
// This package is part of mw's implementation, and may change in any release.
//
//	t, err := timetable.Parse("0 3 * * *", "Europe/Berlin")
//	…
//	next := t.Next(time.Now())
//
// # Daylight saving time
//
// As in cron(8), a fixed time of day that a clock change skips is due right after the change, and a
// repeated time is due only on its first occurrence. An expression with a wildcard in its seconds,
// minutes or hours, such as "*/10 * * * *", follows the wall clock instead: skipped times are
// omitted, and repeated times are due twice. An interval such as "@every 90s" is not affected by
// clock changes.
package timetable

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/netresearch/go-cron"
)

// A Table is a parsed cron expression or interval. It is safe for concurrent use.
type Table struct {
	every    time.Duration // the interval of an @every expression; 0 otherwise
	wall     cron.Schedule // matches local wall-clock times, which are passed to it as UTC times
	zone     *time.Location
	wildcard bool // the seconds, minutes or hours field starts with "*"; see the package doc
}

// parser accepts the syntax of cron(8), including its rule that a day matches if either the day of
// the month or the day of the week matches. It also accepts a leading seconds field, L for the last
// day of the month, and MON#1 for the first Monday.
var parser = cron.MustNewParser(notation.CronOptions | cron.LenientSteps)

// maxText is the maximum length of an expression, in bytes.
const maxText = 1 << 10

// Parse parses a cron expression. zone is an IANA time zone name, or "" for UTC.
func Parse(text, zone string) (*Table, error) {
	text = strings.Join(strings.Fields(text), " ")
	fields := strings.Fields(text)
	switch {
	case text == "":
		return nil, errors.New("the schedule is empty: want a cron expression, such as 0 3 * * *")
	case len(text) > maxText:
		return nil, fmt.Errorf("the cron expression has %d bytes, but at most %d are allowed", len(text), maxText)
	case zone == "Local":
		return nil, errors.New("the time zone Local differs between machines: want a name such as Europe/Berlin")
	case strings.Contains(text, "="):
		return nil, fmt.Errorf("%.40q: set the time zone separately from the cron expression", fields[0])
	case text == "@reboot":
		return nil, errors.New("@reboot is not supported: a cluster has no boot time")
	}
	location, err := time.LoadLocation(zone)
	if err != nil {
		return nil, fmt.Errorf("unknown time zone %.60q: want a name such as Europe/Berlin", zone)
	}
	if interval, ok := strings.CutPrefix(text, "@every "); ok {
		every, err := time.ParseDuration(notation.DaysAsHours(interval))
		if err != nil || every < time.Second || every%time.Second != 0 {
			return nil, fmt.Errorf("@every %.40s: want whole seconds, as in @every 90s, @every 1h30m or @every 1d", interval)
		}
		return &Table{every: every, zone: location}, nil
	}
	wall, err := parser.Parse(notation.ShortCronNames(text))
	if number, ok := errors.AsType[*strconv.NumError](err); ok {
		err = fmt.Errorf("%.20q is not a valid number or name", number.Num)
	}
	if err != nil {
		return nil, fmt.Errorf("%.60q is not a cron expression (%w): want minute, hour, day of the month, month and day of the week, such as 0 3 * * *", text, err)
	}
	clock := fields[:max(0, len(fields)-3)] // seconds, minutes, hours
	wildcard := text == "@hourly" || slices.ContainsFunc(clock, func(field string) bool { return strings.HasPrefix(field, "*") })
	return &Table{wall: wall, zone: location, wildcard: wildcard}, nil
}

// Zone returns the time zone in which the expression is evaluated.
func (t *Table) Zone() *time.Location { return t.zone }

// Next returns the first due time that is later than the after parameter, or the zero time if there
// is none within five years. For an "@every" expression, it returns after.Add(interval).
func (t *Table) Next(after time.Time) time.Time {
	if t.every > 0 {
		return after.Add(t.every)
	}
	at := after.In(t.zone)
	_, offset := at.Zone()
	past := wallClock(at, offset)
	for { // one iteration per period with a constant UTC offset
		begin, end := at.ZoneBounds()
		// On the last day of 2040, Go 1.26's ZoneBounds returns an end that is not in the future.
		if !end.IsZero() && !end.After(at) {
			end = at.Add(24 * time.Hour)
		}
		if !begin.IsZero() && !t.wildcard {
			if _, before := begin.Add(-1).Zone(); before > offset { // the clock was set back: skip the repeated times
				past = later(past, wallClock(begin, before).Add(-1))
			}
		}
		next := t.wall.Next(past)
		if next.IsZero() {
			return time.Time{}
		}
		at = next.Add(-time.Duration(offset) * time.Second).In(t.zone)
		if end.IsZero() || at.Before(end) {
			return at
		}
		at = end
		if _, offset = at.Zone(); !t.wildcard && next.Before(wallClock(at, offset)) {
			return at // the clock change skipped the due time, so it is due right after the change
		}
		past = wallClock(at, offset).Add(-1)
	}
}

// wallClock returns a UTC time whose date and clock reading equal the local time of the instant at.
// The offset parameter is the local zone's offset from UTC, in seconds.
func wallClock(at time.Time, offset int) time.Time {
	return at.UTC().Add(time.Duration(offset) * time.Second)
}

func later(a, b time.Time) time.Time {
	if a.Before(b) {
		return b
	}
	return a
}

// Last returns the latest due time in the interval (after, until], or the zero time if there is
// none.
func (t *Table) Last(after, until time.Time) (last time.Time) {
	if t.every > 0 {
		if n := until.Sub(after) / t.every; n > 0 {
			return after.Add(n * t.every)
		}
		return last
	}
	if last = t.Next(after); last.IsZero() || last.After(until) {
		return time.Time{}
	}
	for end := until; end.Sub(last) >= time.Second; { // binary search; nothing is due in (end, until]
		middle := last.Add(end.Sub(last) / 2)
		if next := t.Next(middle); next.IsZero() || next.After(until) {
			end = middle
		} else {
			last = next
		}
	}
	return last
}
