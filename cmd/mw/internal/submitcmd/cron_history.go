package submitcmd

import (
	"cmp"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/urfave/cli/v2"
)

func cronHistoryCommand() *cli.Command {
	return &cli.Command{
		Name: "history", Usage: "list the runs of a schedule", UsageText: "mw cron history [flags] NAME",
		Description: `Lists the runs that are still in the queue or its history, newest first. TOOK is
the time from a run's submission to its end.`,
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
				for t, err := range ops.ScheduleRuns(c.Context, client, name, connect.Token(c.Context).Owner != "") {
					if err != nil {
						return err
					}
					if len(runs) == limit {
						console.Notef("%d listed: the newest runs; use -n to list more", limit)
						break
					}
					runs = append(runs, t)
				}
				return runListing(runs, time.Now()).Print(c)
			})
		},
	}
}

func runListing(runs []ops.Task, now time.Time) cmdline.Listing[ops.Task] {
	return cmdline.Listing[ops.Task]{
		Rows:   runs,
		Header: []string{"ID", "SCHEDULED", "STATE", "EXIT", "TOOK"},
		Cells: func(t ops.Task) []string {
			scheduled := cmp.Or(t.Spec.ScheduledAt, t.Submitted) // Older masters do not record the scheduled time.
			took := console.FormatDuration(max(0, cmp.Or(t.Ended, now).Sub(t.Submitted)))
			return []string{string(t.ID), scheduled.Format(time.RFC3339), view.StateText(t, now), view.ExitText(t.Exit), took}
		},
		ID:   func(t ops.Task) string { return string(t.ID) },
		JSON: func(t ops.Task) any { return view.NewTaskJSON(t, false) },
	}
}
