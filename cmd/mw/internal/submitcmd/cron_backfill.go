package submitcmd

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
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

With --step, each time's stored run is resumed, as by "mw resume --current
--from STEP". The exit code is 1 if a time could not be resumed.

TIME is a date, or a date and time, in the schedule's time zone. Both ends are
inclusive, and a date in --to means the end of that day.

Examples:
   mw cron backfill nightly --from 2027-01-01 --to 2027-01-05
   mw cron backfill nightly --from 2027-01-01 --step load`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "from", Usage: "start the period at `TIME`"},
			&cli.StringFlag{Name: "to", Usage: "end the period at `TIME`", DefaultText: "now"},
			&cli.BoolFlag{Name: "all", Usage: "also run the times that have already succeeded"},
			&cli.StringSliceFlag{Name: "step", Usage: "rerun `STEP` and its dependents for every time, and reuse the other steps; repeatable"},
			&cli.BoolFlag{Name: "dry-run", Usage: "print the times without submitting anything"},
		}, cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			if !c.IsSet("from") {
				return cmdline.Usagef(c, "backfill needs --from")
			}
			if c.IsSet("to") && c.String("to") == "" { // A script's variable is unset.
				return cmdline.Usagef(c, "--to is empty: give a time, or omit the flag to end the period now")
			}
			if c.IsSet("step") && len(c.StringSlice("step")) == 0 {
				return cmdline.Usagef(c, "--step is empty: give a step's name, or omit the flag to run whole workflows")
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
	b, err := ops.ParsePeriod(s, c.String("from"), c.String("to"))
	if _, invalid := errors.AsType[ops.InvalidError](err); invalid {
		return cmdline.Usagef(c, "--%v", err)
	}
	if err != nil {
		return err
	}
	b.All, b.Steps, b.DryRun = c.Bool("all"), c.StringSlice("step"), c.Bool("dry-run")
	var reports []ops.BackfillRun
	omitted := 0
	err = client.Backfill(c.Context, name, b, func(run ops.BackfillRun) (err error) {
		reports = append(reports, run)
		if run.Exists {
			omitted++
		} else if run.Refused == "" {
			_, err = fmt.Fprintln(c.App.Writer, cmp.Or(run.Task, "-"), run.At.Format(time.RFC3339))
		}
		return err
	})
	if omitted > 0 {
		console.Notef("%d omitted because of a successful or unfinished run; --all repeats successful runs", omitted)
	}
	noteStoppedReruns(name, reports)
	if _, invalid := errors.AsType[ops.InvalidError](err); invalid {
		return cmdline.Usagef(c, "%v", err)
	}
	if err != nil {
		return err
	}
	if len(b.Steps) > 0 {
		return reportStepBackfill(c, client, name, reports)
	}
	// The backfill has succeeded, so a failed search is not an error.
	if run, _ := ops.FindUnmatchedRun(c.Context, client, name, b, reports); run != nil {
		const format = `warning: %s has succeeded for %s, which is not one of the backfill's times, so the backfill may repeat its work; see "mw cron history %s"`
		console.Notef(format, run.Task, run.At.Format(time.RFC3339), name)
	}
	return nil
}

// noteStoppedReruns names the omitted times whose newest run has not replaced their earlier success.
func noteStoppedReruns(name string, reports []ops.BackfillRun) {
	for _, times := range consecutiveTimes(reports, func(run ops.BackfillRun) bool { return run.Stopped != "" }) {
		const format = "warning: the newest rerun for %s was cancelled or never started, so an earlier success counts; to repeat the rerun: %s"
		console.Notef(format, times, times.rerunCommand(name))
	}
}

// A timeSeries holds the reports of consecutive scheduled times. It is never empty.
type timeSeries []ops.BackfillRun

// consecutiveTimes returns the selected reports, split wherever a report is not selected.
func consecutiveTimes(reports []ops.BackfillRun, selects func(ops.BackfillRun) bool) (all []timeSeries) {
	for i, run := range reports {
		switch {
		case !selects(run):
		case i > 0 && selects(reports[i-1]):
			all[len(all)-1] = append(all[len(all)-1], run)
		default:
			all = append(all, timeSeries{run})
		}
	}
	return all
}

func (s timeSeries) ends() (first, last string) {
	return s[0].At.Format(time.RFC3339), s[len(s)-1].At.Format(time.RFC3339)
}

func (s timeSeries) String() string {
	first, last := s.ends()
	if len(s) == 1 {
		return first
	}
	return fmt.Sprintf("the %d times from %s to %s", len(s), first, last)
}

// rerunCommand returns the command that runs the whole schedule for the times.
func (s timeSeries) rerunCommand(schedule string) string {
	first, last := s.ends()
	return fmt.Sprintf("mw cron backfill %s --all --from %s --to %s", schedule, first, last)
}
