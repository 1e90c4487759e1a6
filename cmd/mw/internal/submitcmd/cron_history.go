package submitcmd

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func cronHistoryCommand() *cli.Command {
	return &cli.Command{
		Name: "history", Usage: "list the runs of a schedule", UsageText: "mw cron history [flags] NAME",
		Description: `Lists the runs that are still in the queue or its history, newest first. TOOK is
the time from a run's submission to its end.

The table also has a row for each recent time that was missed and has not been
backfilled. An unsuccessful run is marked as repaired if a later run has
succeeded for its time.`,
		Flags: append([]cli.Flag{
			&cli.IntFlag{Name: "limit", Aliases: []string{"n"}, Value: 50, Usage: "list the newest `N` runs"},
		}, cmdline.GlobalFlags()...),
		Action: func(c *cli.Context) error {
			limit := c.Int("limit")
			if limit < 1 {
				return cmdline.Usagef(c, "--limit is %d, must be at least 1", limit)
			}
			return withSchedule(c, func(client ops.Queue, name string) error {
				var runs []ops.Task
				var since time.Time // the listing omits what is older
				for t, err := range ops.ScheduleRuns(c.Context, client, name, connect.Token(c.Context).Owner != "") {
					if err != nil {
						return err
					}
					if len(runs) == limit {
						console.Notef("%d listed: the newest runs; use -n to list more", limit)
						since = runs[limit-1].Submitted
						break
					}
					runs = append(runs, t)
				}
				s, err := client.Schedule(c.Context, name)
				if err != nil && !errors.Is(err, submit.ErrNoSchedule) {
					return err
				}
				rows := runs
				if cmdline.IsTableOutput(c) {
					rows = withMissedTimes(runs, s.MissedTimes, since)
				}
				return runListing(rows, ops.RepairedRuns(runs), time.Now()).Print(c)
			})
		},
	}
}

// withMissedTimes inserts a row without an ID for each missed time that is later than "since" and has no run. Both lists
// are sorted newest first.
func withMissedTimes(runs []ops.Task, missed []time.Time, since time.Time) []ops.Task {
	rows := slices.Clone(runs)
	for _, at := range missed {
		hasRun := slices.ContainsFunc(runs, func(t ops.Task) bool { return t.Spec.ScheduledAt.Unix() == at.Unix() })
		if hasRun || at.Before(since) {
			continue
		}
		i := slices.IndexFunc(rows, func(t ops.Task) bool { return t.ID != "" && t.Submitted.Before(at) })
		if i < 0 {
			i = len(rows)
		}
		var row ops.Task
		row.Spec.ScheduledAt = at
		rows = slices.Insert(rows, i, row)
	}
	return rows
}

func runListing(runs []ops.Task, repairedBy map[task.ID]task.ID, now time.Time) cmdline.Listing[ops.Task] {
	return cmdline.Listing[ops.Task]{
		Rows:   runs,
		Header: []string{"ID", "SCHEDULED", "STATE", "EXIT", "TOOK"},
		Cells: func(t ops.Task) []string {
			scheduled := cmp.Or(t.Spec.ScheduledAt, t.Submitted) // The records of older releases lack the scheduled time.
			if t.ID == "" {
				return []string{"-", scheduled.Format(time.RFC3339), "missed", "", ""}
			}
			state := view.StateText(t, now)
			if repair := repairedBy[t.ID]; repair != "" {
				state = t.State + ", repaired by " + repair.Short()
			}
			took := console.FormatDuration(max(0, cmp.Or(t.Ended, now).Sub(t.Submitted)))
			return []string{string(t.ID), scheduled.Format(time.RFC3339), state, view.ExitText(t.Exit), took}
		},
		ID:   func(t ops.Task) string { return string(t.ID) },
		JSON: func(t ops.Task) any { return view.NewTaskJSON(t, false) },
	}
}
