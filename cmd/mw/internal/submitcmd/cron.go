package submitcmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func CronCommand() *cli.Command {
	return &cli.Command{
		Name:  "cron",
		Usage: "run commands at certain times, again and again",
		UsageText: "mw cron [ls]\n   mw cron add NAME 'TIMES' [flags] -- PROGRAM [ARGUMENT]…\n   mw cron add NAME 'TIMES' [flags] 'COMMAND LINE'\n" +
			"   mw cron add NAME 'TIMES'\n   mw cron show|pause|resume|run|rm NAME",
		Description: `At each of its times, a schedule submits a task: "mw ps --name NAME" lists them.
Schedules are kept by the service and followed by whichever master leads. Each
time makes one task, also when another master takes over.

TASK is the last task, LAST what became of it, NEXT when the next one comes.

Examples:
   mw cron add nightly '0 3 * * *' --retries 2 --overlap skip -- /opt/backup.sh
   mw cron
   mw logs 42                             what TASK 42 has printed
   mw cron run nightly                    now, beside its times
   mw cron pause nightly --for 7d
   mw ps --name nightly --state failed`,
		Flags: cmdline.GlobalFlags(),
		Subcommands: []*cli.Command{
			{
				Name: "ls", Usage: "list the schedules", UsageText: "mw cron ls [flags]",
				Description: "Is \"mw cron\" without a command. See \"mw help cron\".",
				Flags:       cmdline.GlobalFlags(),
				Action:      connect.ListAction(listSchedules),
			},
			cronAddCommand(),
			cronShowCommand(),
			cronPauseCommand(),
			cronResumeCommand(),
			{
				Name: "run", Usage: "submit a task of a schedule now, and print its ID", UsageText: "mw cron run [flags] NAME",
				Description: `The times of the schedule stay as they are. If it has an --overlap and its last
task has not ended, nothing is submitted, and the exit code is 1.`,
				Flags:  cmdline.ServiceFlags(),
				Action: cmdline.FlagsAfterName(runSchedule),
			},
			{
				Name: "rm", Usage: "delete a schedule", UsageText: "mw cron rm [flags] NAME",
				Description: "Tasks that it has submitted go on.",
				Flags:       cmdline.ServiceFlags(),
				Action:      removeSchedule,
			},
		},
		Action: connect.ListAction(listSchedules),
	}
}

// withSchedule connects to the queue and calls do with the schedule name from the command line.
func withSchedule(c *cli.Context, do func(client ops.Queue, name string) error) error {
	name := c.Args().First()
	switch err := task.CheckSchedule(name); {
	case name == "":
		return cmdline.Usagef(c, "which schedule?")
	case c.NArg() > 1:
		return cmdline.Usagef(c, "%s takes one schedule, got %q and %q", c.Command.Name, name, c.Args().Get(1))
	case err != nil:
		return cmdline.Usagef(c, "%v", err)
	}
	if err := cmdline.CheckOutput(c); err != nil {
		return err
	}
	err := connect.WithClient(c, func(client ops.Queue) error { return do(client, name) })
	if errors.Is(err, submit.ErrNoSchedule) {
		return cmdline.WithHint(fmt.Errorf("there is no schedule %q", name), `"mw cron" lists them`)
	}
	return err
}

func removeSchedule(c *cli.Context) error {
	return withSchedule(c, func(client ops.Queue, name string) error { return client.DeleteSchedule(c.Context, name) })
}

func runSchedule(c *cli.Context) error {
	return withSchedule(c, func(client ops.Queue, name string) error {
		ref, err := client.RunSchedule(c.Context, name)
		if running, ok := errors.AsType[*submit.RunningError](err); ok {
			console.Notef("%s of %s has not ended: nothing was submitted", running.Task, name)
			return cmdline.Exit(1)
		}
		if err != nil {
			return err
		}
		return foreground.Detach(c, ref)
	})
}

func listSchedules(c *cli.Context, client ops.Queue) error {
	all, err := client.Schedules(c.Context)
	if err != nil {
		return err
	}
	if len(all) > 0 {
		foreground.HintNoMaster(c.Context, client, idleSchedules)
	}
	return scheduleListing(all, time.Now()).Print(c)
}

// printSchedule lists one schedule.
func printSchedule(c *cli.Context, client ops.Queue, name string) error {
	s, err := client.Schedule(c.Context, name)
	if err != nil {
		return err
	}
	foreground.HintNoMaster(c.Context, client, idleSchedules)
	return scheduleListing([]ops.Schedule{s}, time.Now()).Print(c)
}

// idleSchedules is what becomes of schedules while no master leads.
const idleSchedules = "schedules make no tasks until one does (mw master)"

func scheduleListing(all []ops.Schedule, now time.Time) cmdline.Listing[ops.Schedule] {
	return cmdline.Listing[ops.Schedule]{
		Rows:   all,
		Header: []string{"NAME", "TIMES", "ZONE", "TASK", "LAST", "NEXT", "COMMAND"},
		Cells: func(s ops.Schedule) []string {
			return []string{s.Name, console.Abbreviate(s.Cron, 40), s.Zone, lastTask(s), lastText(s, now), nextText(s, now), console.Abbreviate(cmp.Or(brokenText(s), s.Command), 400)}
		},
		ID:       func(s ops.Schedule) string { return s.Name },
		JSON:     func(s ops.Schedule) any { return newScheduleJSON(s) },
		Truncate: true,
	}
}

// lastTask names the last task as people type it; "" if there is none.
func lastTask(s ops.Schedule) string {
	if s.Task == nil {
		return ""
	}
	return s.Task.ID.Short()
}

// lastText says what became of the last task.
func lastText(s ops.Schedule, now time.Time) string {
	t := s.Task
	switch {
	case s.Error != "":
		return "not made"
	case t == nil:
		return ""
	case t.Ended.IsZero():
		return view.StateText(*t, now)
	}
	return t.State + " " + console.FormatAge(t.Ended, now) + " ago"
}

// nextText formats the time until the schedule's next run, or its state if no run is due.
func nextText(s ops.Schedule, now time.Time) string {
	switch {
	case !s.PausedUntil.IsZero():
		return s.State + ", in " + console.FormatUntil(s.Next[0], now)
	case s.State != ops.ScheduleActive:
		return s.State
	case !s.Next[0].After(now):
		return "now"
	}
	return "in " + console.FormatUntil(s.Next[0], now)
}

// brokenText returns why the schedule is invalid, or "" if it is valid.
func brokenText(s ops.Schedule) string { return cmdline.ErrorText(errors.New(s.Broken)) }

// scheduleJSON is the JSON output for a schedule.
type scheduleJSON struct {
	ops.ScheduleStatus
	Task *view.TaskJSON `json:"task,omitempty"` // The most recent task.
	Spec view.SpecJSON  `json:"spec"`
}

func newScheduleJSON(s ops.Schedule) scheduleJSON {
	j := scheduleJSON{ScheduleStatus: s.ScheduleStatus, Spec: view.NewSpecJSON(s.Spec, false)}
	j.Broken = brokenText(s)
	if s.Task != nil {
		j.Task = new(view.NewTaskJSON(*s.Task, false))
	}
	return j
}

// scheduleFlags are those of "mw submit" that make sense for many tasks.
func scheduleFlags() []cli.Flag {
	one := []string{"file", "dry-run", "schema", "array", "ordered", "tag", "max-fails", "detach", "follow", "stdin", "name", "key", "key-for", "unique", "at", "in", "after", "after-any", "after-failed"}
	return slices.DeleteFunc(SubmitCommand().Flags, func(f cli.Flag) bool { return slices.Contains(one, f.Names()[0]) })
}
