package submitcmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// startFlags are the flags of "mw submit" about when the task starts.
func startFlags(theme string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Category: theme, Name: "at", Usage: "do not start before `TIME`, as 03:00, 'tomorrow 3:00' or '2027-01-05 03:00', in this machine's time zone", DefaultText: "at once"},
		&cli.DurationFlag{Category: theme, Name: "in", Usage: "do not start before `D` has passed", DefaultText: "at once"},
	}
}

// readStart puts into the spec what startFlags say.
func readStart(c *cli.Context, spec *task.Spec) (err error) {
	if spec.Delay = task.Duration(c.Duration("in")); spec.Delay < 0 {
		return cmdline.Usagef(c, "--in is %s, must not be negative", c.Duration("in"))
	}
	if c.String("at") == "" {
		return nil
	}
	if spec.Delay > 0 {
		return cmdline.Usagef(c, "give --at or --in, not both")
	}
	if spec.At, err = readTime(c.String("at"), time.Now()); err != nil {
		return cmdline.Usagef(c, "--at: %v", err)
	}
	return nil
}

// These are the forms of a time that people can give. A fraction may follow the seconds.
var (
	instants = []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05 Z07:00"}
	dates    = []string{"2006-01-02 15:04:05", "2006-01-02 15:04", "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly}
	clocks   = []string{"15:04:05", "15:04"}
)

// lateBy is how long ago a time may be that has a date: it may come from a slow script.
const lateBy = time.Minute

// readTime reads a time to come, in the zone of now unless it names one. A time of day without a
// date is the next such.
func readTime(text string, now time.Time) (at time.Time, err error) {
	plain := strings.ToUpper(strings.Join(strings.Fields(text), " "))
	for days, name := range []string{"TODAY ", "TOMORROW "} {
		if clock, ok := strings.CutPrefix(plain, name); ok {
			plain = now.AddDate(0, 0, days).Format(time.DateOnly) + " " + clock
		}
	}
	if clock, ok := parseAny(clocks, plain); ok {
		year, month, day := now.Date()
		wall := clock.AddDate(year, int(month)-1, day-1)
		if at, err = onClocks(wall, now.Location()); err == nil && at.Before(now) {
			at, err = onClocks(wall.AddDate(0, 0, 1), now.Location())
		}
		return at, err
	}
	at, ok := parseAny(instants, plain)
	if !ok {
		wall, ok := parseAny(dates, plain)
		if !ok {
			return at, fmt.Errorf("%q is no time: want one like 03:00, 'tomorrow 3:00' or '2027-01-05 03:00'", text)
		}
		if at, err = onClocks(wall, now.Location()); err != nil {
			return at, err
		}
	}
	if now.Sub(at) > lateBy {
		return at, fmt.Errorf("%s has passed", timeText(at))
	}
	return at, nil
}

func parseAny(forms []string, text string) (time.Time, bool) {
	for _, form := range forms {
		if t, err := time.Parse(form, text); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// onClocks returns when the clocks of a zone show what wall does.
func onClocks(wall time.Time, zone *time.Location) (time.Time, error) {
	year, month, day := wall.Date()
	hour, minute, second := wall.Clock()
	at := time.Date(year, month, day, hour, minute, second, 0, zone)
	if at.Format(time.DateTime) != wall.Format(time.DateTime) {
		return at, fmt.Errorf("there is no %s: the clocks go forward then", wall.Format("15:04 on 2006-01-02"))
	}
	return at, nil
}

// timeText shows a time in this machine's zone, which it names.
func timeText(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05 -07:00") }

// startText says when a task starts.
func startText(at, now time.Time) string {
	return fmt.Sprintf("%s, in %s", timeText(at), console.FormatUntil(at, now))
}

// noteStart says when what is submitted now will start, if that is later.
func noteStart(spec task.Spec) {
	now := time.Now()
	if at := spec.Starts(now); at.After(now) {
		console.Notef("starts at %s", startText(at, now))
	}
}
