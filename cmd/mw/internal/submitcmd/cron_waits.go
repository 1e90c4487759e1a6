package submitcmd

import (
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/urfave/cli/v2"
)

// warnAboutWaits warns about the waits for other schedules that a change leaves without an end. The change stores and
// removes the given schedules. It has been made already, or is only a dry run, so a failed check is not an error.
func warnAboutWaits(c *cli.Context, client ops.Queue, stored []ops.Schedule, removed []string) {
	if err := checkWaits(c, client, stored, removed); err != nil {
		console.Notef("warning: the dependencies between schedules were not checked: %s", cmdline.ErrorText(err))
	}
}

func checkWaits(c *cli.Context, client ops.Queue, stored []ops.Schedule, removed []string) error {
	all, err := client.Schedules(c.Context)
	if err != nil {
		return err
	}
	graph, now := ops.NewScheduleGraph(all), time.Now()
	var names []string
	for _, s := range stored {
		graph.Plan(s, now)
		names = append(names, s.Name)
	}
	for _, name := range removed {
		delete(graph, name)
	}
	for _, name := range removed {
		if dependents := graph.Dependents(name); len(dependents) > 0 {
			const format = `warning: without the schedule %s, the runs of %s fail, because they wait for it; change their "after" field`
			console.Notef(format, name, console.Sanitize(strings.Join(dependents, ", ")))
		}
	}
	cycles := graph.Cycles(names)
	for _, cycle := range cycles {
		const format = `warning: schedules wait for each other, so their runs may never start: %s -> %s; remove one "after" field`
		console.Notef(format, strings.Join(cycle, " -> "), cycle[0])
	}
	missing, err := graph.MissingRuns(c.Context, client, names, now)
	inCycle := slices.Concat(cycles...)
	for _, m := range missing {
		if !slices.Contains(inCycle, m.Schedule) { // Its backfill would wait too.
			const format = "warning: %s will wait for the run of %s for %s, which does not start by itself; run: %s"
			console.Notef(format, m.Waiter, m.Schedule, m.At.Format(time.RFC3339), m.BackfillCommand())
		}
	}
	return err
}
