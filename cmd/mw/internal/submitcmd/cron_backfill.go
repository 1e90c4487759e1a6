package submitcmd

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/sys/hostinfo"
	"github.com/urfave/cli/v2"
)

func cronBackfillCommand() *cli.Command {
	return &cli.Command{
		Name: "backfill", Usage: "run a schedule for past times", UsageText: "mw cron backfill NAME --from TIME [--to TIME] [flags]",
		Description: `Submits one run for each scheduled time in the period, at most 1,000, and prints
each run's ID and time. The run receives that time in MW_SCHEDULED_TIME. A time
is omitted if it has an unfinished run, or if it has succeeded and not failed
since, even if that run has left the history. It is therefore safe to repeat the
command, or to run it concurrently. Runs are matched by their exact time: after
you change the schedule's times, use --dry-run first. If the schedule has an
--overlap rule, the runs start one after another.

TIME is a date, or a date and time, in the schedule's time zone. Both ends are
inclusive, and a date in --to means the end of that day.

Example:
   mw cron backfill nightly --from 2027-01-01 --to 2027-01-05`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "from", Usage: "start the period at `TIME`"},
			&cli.StringFlag{Name: "to", Usage: "end the period at `TIME`", DefaultText: "now"},
			&cli.BoolFlag{Name: "all", Usage: "also run the times that have already succeeded"},
			&cli.BoolFlag{Name: "dry-run", Usage: "print the times without submitting anything"},
		}, cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			if !c.IsSet("from") {
				return cmdline.Usagef(c, "backfill needs --from")
			}
			return withSchedule(c, func(client ops.Queue, name string) error { return backfill(c, client, name) })
		},
	}
}

func backfill(c *cli.Context, client ops.Queue, name string) error {
	s, err := client.Schedule(c.Context, name)
	if err != nil {
		return err
	}
	zone, err := time.LoadLocation(s.Zone)
	if err != nil {
		return err
	}
	b := ops.Backfill{To: time.Now(), All: c.Bool("all"), DryRun: c.Bool("dry-run")}
	if b.From, err = readPeriodEnd(c, "from", zone); err == nil && c.IsSet("to") {
		b.To, err = readPeriodEnd(c, "to", zone)
	}
	if err != nil {
		return err
	}
	omitted, times := 0, make(map[int64]bool)
	err = client.Backfill(c.Context, name, b, func(run ops.BackfillRun) (err error) {
		times[run.At.Unix()] = true
		if run.Exists {
			omitted++
		} else {
			_, err = fmt.Fprintln(c.App.Writer, cmp.Or(run.Task, "-"), run.At.Format(time.RFC3339))
		}
		return err
	})
	if omitted > 0 {
		console.Notef("%d omitted because of a successful or unfinished run; --all repeats successful runs", omitted)
	}
	if _, invalid := errors.AsType[ops.InvalidError](err); invalid {
		return cmdline.Usagef(c, "%v", err)
	}
	if err == nil && omitted < len(times) {
		warnOfOtherTimes(c, client, name, b, times)
	}
	return err
}

// warnOfOtherTimes warns if the period has successful runs that match none of the backfill's times, as it does after
// a change of the schedule. The backfill has succeeded, so a failed search is not an error.
func warnOfOtherTimes(c *cli.Context, client ops.Queue, name string, b ops.Backfill, times map[int64]bool) {
	for t, err := range ops.ScheduleRuns(c.Context, client, name, true) {
		if err != nil || b.All {
			return
		}
		at := t.Spec.ScheduledAt
		if t.Group == ops.GroupDone && !times[at.Unix()] && !at.Before(b.From) && !at.After(b.To) {
			const format = `warning: %s has succeeded for %s, which is not one of the backfill's times, so the backfill may repeat its work; see "mw cron history %s"`
			console.Notef(format, t.ID, at.Format(time.RFC3339), name)
			return
		}
	}
}

// readPeriodEnd parses --from or --to.
func readPeriodEnd(c *cli.Context, flag string, zone *time.Location) (time.Time, error) {
	text := strings.ToUpper(strings.Join(strings.Fields(c.String(flag)), " "))
	if at, ok := parseAny(zonedLayouts, text); ok {
		return at, nil
	}
	wall, ok := parseAny(dateLayouts, text)
	if !ok {
		return wall, cmdline.Usagef(c, "--%s: invalid time %q: use a form such as 2027-01-05 or '2027-01-05 03:00'", flag, c.String(flag))
	}
	if flag == "to" && len(text) == len(time.DateOnly) { // A day ends where the next day starts.
		return hostinfo.FirstInstant(wall.AddDate(0, 0, 1), zone).Add(-1), nil
	}
	return hostinfo.Instant(wall, zone), nil
}
