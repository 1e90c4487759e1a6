package submitcmd

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/internal/sys/hostinfo"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// readTimeFlag parses a flag with a future time. An empty value yields the zero time.
func readTimeFlag(c *cli.Context, name string) (at time.Time, err error) {
	text := c.String(name)
	if text == "" {
		return at, nil
	}
	if _, zoned := notation.ZonedTime(text); !zoned {
		if _, err := hostinfo.LoadZone(); err != nil {
			return at, cmdline.Usagef(c, "--%s: %v: correct TZ, or give a UTC offset, as in 2027-01-05T03:00+09:00", name, err)
		}
	}
	at, err = readTime(text, time.Now())
	if errors.Is(err, errPast) && name == "at" && isCorrection(c) { // The file of a run that has started keeps its start times.
		return at, nil
	}
	if err != nil {
		return at, cmdline.Usagef(c, "--%s: %v", name, err)
	}
	return at, nil
}

// pastTolerance is how far in the past an absolute start time may be. It allows for a slow script
// that computed the time a moment ago.
const pastTolerance = time.Minute

var errPast = errors.New("in the past")

// readTime parses a future time. A time without a UTC offset is interpreted in the time zone of the
// now parameter. A time of day without a date means its next occurrence.
func readTime(text string, now time.Time) (at time.Time, err error) {
	plain := strings.ToUpper(strings.Join(strings.Fields(text), " "))
	for days, name := range []string{"TODAY ", "TOMORROW "} {
		if clock, ok := strings.CutPrefix(plain, name); ok {
			plain = hostinfo.Date(now).AddDate(0, 0, days).Format(time.DateOnly) + " " + clock
		}
	}
	if clock, ok := notation.TimeOfDay(plain); ok {
		year, month, day := now.Date()
		wall := clock.AddDate(year, int(month)-1, day-1)
		if at, err = inZone(wall, now.Location()); err == nil && at.Before(now) {
			at, err = inZone(wall.AddDate(0, 0, 1), now.Location())
		}
		return at, err
	}
	at, ok := notation.ZonedTime(plain)
	if !ok {
		wall, ok := notation.WallTime(plain)
		if !ok {
			return at, fmt.Errorf("invalid time %q: use a form such as 03:00, 'tomorrow 3:00' or '2027-01-05 03:00'", text)
		}
		if len(plain) == len(time.DateOnly) { // A day starts even if a clock change skips its midnight.
			at = hostinfo.FirstInstant(wall, now.Location())
		} else if at, err = inZone(wall, now.Location()); err != nil {
			return at, err
		}
	}
	if now.Sub(at) > pastTolerance {
		return at, fmt.Errorf("%s is %w", timeText(at), errPast)
	}
	return at, nil
}

// inZone interprets the date and time of day of the wall parameter in the given time zone. It fails
// if that local time does not exist because of daylight saving time.
func inZone(wall time.Time, zone *time.Location) (time.Time, error) {
	year, month, day := wall.Date()
	hour, minute, second := wall.Clock()
	at := time.Date(year, month, day, hour, minute, second, 0, zone)
	if at.Format(time.DateTime) != wall.Format(time.DateTime) {
		return at, fmt.Errorf("%s does not exist because of daylight saving time", wall.Format("15:04 on 2006-01-02"))
	}
	return at, nil
}

// timeText formats t in the local time zone, including the UTC offset.
func timeText(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05 -07:00") }

// noteStart prints the start time of a newly submitted task if the task is delayed.
func noteStart(spec task.Spec) {
	now := time.Now()
	if at := spec.Starts(now); at.After(now) {
		console.Notef("starts at %s, in %s", timeText(at), console.FormatUntil(at, now))
	}
}
