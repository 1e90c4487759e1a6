package cmdline

import (
	"time"

	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/internal/sys/hostinfo"
	"github.com/urfave/cli/v2"
)

// FilterTime parses a flag such as --since; see [notation.FilterTime]. It returns the zero time if the flag is not set.
// An empty value is an error, because an unset shell variable must not match everything.
func FilterTime(c *cli.Context, name string, now time.Time) (time.Time, error) {
	if !c.IsSet(name) {
		return time.Time{}, nil
	}
	text := c.String(name)
	at, err := notation.FilterTime(text, now)
	if err != nil {
		return at, Usagef(c, "--%s: %v", name, err)
	}
	_, isZoned := notation.ZonedTime(text)
	_, notDuration := notation.ParseDuration(text)
	if _, err := hostinfo.LoadZone(); err != nil && !isZoned && notDuration != nil {
		return at, Usagef(c, "--%s: %v: correct TZ, or give a UTC offset, as in 2027-01-05T03:00+09:00", name, err)
	}
	return at, nil
}
