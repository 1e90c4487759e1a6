package submitcmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// CronCommand returns the "mw cron" command.
func CronCommand() *cli.Command {
	return &cli.Command{
		Name:  "cron",
		Usage: "manage recurring tasks (cron schedules)",
		UsageText: "mw cron [ls]\n   mw cron add NAME 'TIMES' [flags] -- PROGRAM [ARGUMENT]…\n   mw cron add NAME 'TIMES' [flags] 'COMMAND LINE'\n" +
			"   mw cron add NAME 'TIMES' [flags] --file FILE\n   mw cron add NAME 'TIMES'\n   mw cron show|history|backfill|pause|resume|run|rm NAME\n   mw cron apply FILE|DIR…\n   mw cron import FILE",
		Description: `A schedule submits a task at each scheduled time. "mw ps --name NAME" lists
these tasks. Schedules are stored in the coordination service and run by the
active master. Each run submits exactly one task, even during a failover.

In the list, TASK is the most recent task, LAST is that task's state, and NEXT
is the time until the next run.

Examples:
   mw cron add nightly '0 3 * * *' --retries 2 --overlap skip -- /opt/backup.sh
   mw cron
   mw logs 42                             print the output of TASK 42
   mw cron run nightly                    start an extra run immediately
   mw cron pause nightly --for 7d
   mw ps --name nightly --state failed`,
		Flags: cmdline.GlobalFlags(),
		Subcommands: []*cli.Command{
			cmdline.ListCommand("cron", "list the schedules", connect.ListAction(listSchedules)),
			cronAddCommand(),
			cronApplyCommand(),
			cronShowCommand(),
			cronHistoryCommand(),
			cronBackfillCommand(),
			cronImportCommand(),
			cronPauseCommand(),
			cronResumeCommand(),
			{
				Name: "run", Usage: "run a schedule immediately and print the task's ID", UsageText: "mw cron run [flags] NAME",
				Description: `The scheduled times are not affected. If the schedule has an --overlap rule and
an unfinished run, nothing is submitted and the exit code is 1.`,
				Flags: append([]cli.Flag{
					&cli.StringSliceFlag{Name: "param", KeepSpace: true, Usage: "override the workflow parameter `K=V` in this run; repeatable"},
				}, cmdline.ServiceFlags()...),
				Action: runSchedule,
			},
			{
				Name: "rm", Usage: "delete a schedule", UsageText: "mw cron rm [flags] NAME",
				Description: "Tasks that the schedule has already submitted are not cancelled. The command\nnames the schedules that wait for this one, because their runs will fail.",
				Flags:       cmdline.ServiceFlags(),
				Action:      removeSchedule,
			},
		},
		Action: connect.ListAction(listSchedules),
	}
}

// withSchedule connects to the queue and calls the do function with the schedule name from the
// command line.
func withSchedule(c *cli.Context, do func(client ops.Queue, name string) error) error {
	name := c.Args().First()
	switch err := task.CheckSchedule(name); {
	case name == "":
		return cmdline.Usagef(c, "missing schedule name")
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
		return cmdline.WithHint(fmt.Errorf("there is no schedule %q", name), `"mw cron" lists the schedules`)
	}
	return err
}

func removeSchedule(c *cli.Context) error {
	return withSchedule(c, func(client ops.Queue, name string) error {
		if err := client.DeleteSchedule(c.Context, name); err != nil {
			return err
		}
		warnAboutWaits(c, client, nil, []string{name})
		return nil
	})
}

func runSchedule(c *cli.Context) error {
	params := make(map[string]string)
	for _, pair := range c.StringSlice("param") {
		name, value, ok := strings.Cut(pair, "=")
		if !ok {
			return cmdline.Usagef(c, "--param: got %.60q, want NAME=VALUE", pair)
		}
		params[name] = value
	}
	return withSchedule(c, func(client ops.Queue, name string) error {
		ref, err := client.RunSchedule(c.Context, name, params)
		if _, invalid := errors.AsType[ops.InvalidError](err); invalid {
			return cmdline.Usagef(c, "%v", err)
		}
		if running, ok := errors.AsType[*submit.RunningError](err); ok {
			console.Notef("%s of schedule %s has not finished; nothing was submitted", running.Task, name)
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

// printSchedule prints the named schedule as a one-row listing.
func printSchedule(c *cli.Context, client ops.Queue, name string) error {
	s, err := client.Schedule(c.Context, name)
	if err != nil {
		return err
	}
	foreground.HintNoMaster(c.Context, client, idleSchedules)
	return scheduleListing([]ops.Schedule{s}, time.Now()).Print(c)
}

// idleSchedules describes the effect on schedules when there is no active master.
const idleSchedules = "schedules submit no tasks until a master is started (mw master)"

func scheduleListing(all []ops.Schedule, now time.Time) cmdline.Listing[ops.Schedule] {
	return cmdline.Listing[ops.Schedule]{
		Rows:   all,
		Header: []string{"NAME", "OWNER", "TIMES", "ZONE", "TASK", "LAST", "NEXT", "COMMAND"},
		Cells: func(s ops.Schedule) []string {
			return []string{s.Name, console.Abbreviate(s.Owner, 20), console.Abbreviate(s.Cron, 40), s.Zone, lastTask(s), lastText(s, now), nextText(s, now), console.Abbreviate(cmp.Or(brokenText(s), s.Command), 400)}
		},
		Optional: []string{"OWNER"},
		ID:       func(s ops.Schedule) string { return s.Name },
		JSON:     func(s ops.Schedule) any { return newScheduleJSON(s) },
		Truncate: true,
	}
}

// lastTask returns the short ID of the schedule's most recent task, or "" if there is none.
func lastTask(s ops.Schedule) string {
	if s.Task == nil {
		return ""
	}
	return s.Task.ID.Short()
}

// lastText formats the state of the schedule's most recent task.
func lastText(s ops.Schedule, now time.Time) string {
	t := s.Task
	switch {
	case s.Error != "":
		return "not submitted"
	case t == nil:
		return ""
	case t.Ended.IsZero():
		return view.StateText(*t, now)
	}
	return t.State + " " + console.FormatAge(t.Ended, now) + " ago"
}

// nextText formats the time until the schedule's next run. If the schedule is not active, the text
// shows the schedule's state.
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
	Task  *view.TaskJSON   `json:"task,omitempty"` // The most recent task.
	Spec  view.SpecJSON    `json:"spec"`
	Steps []storedStepJSON `json:"steps,omitempty"`
}

// storedStepJSON is the JSON output for a step of a schedule's workflow.
type storedStepJSON struct {
	ops.StoredStep
	Spec view.SpecJSON `json:"spec"`
}

func newScheduleJSON(s ops.Schedule) scheduleJSON {
	j := scheduleJSON{ScheduleStatus: s.ScheduleStatus, Spec: view.NewSpecJSON(s.Spec, false)}
	j.Broken = brokenText(s)
	for _, step := range s.Steps {
		j.Steps = append(j.Steps, storedStepJSON{step, view.NewSpecJSON(step.Spec, false)})
	}
	if s.Task != nil {
		j.Task = new(view.NewTaskJSON(*s.Task, false))
	}
	return j
}

// scheduleFlags returns the flags of "mw submit" that also apply to a recurring task.
func scheduleFlags() []cli.Flag {
	excluded := append(option.Names(option.NoCron), "id-only", "dry-run", "schema", "ordered", "tag", "detach", "wait-if-full", "follow", "pty", "fetch", "join")
	return slices.DeleteFunc(SubmitCommand().Flags, func(f cli.Flag) bool { return slices.Contains(excluded, f.Names()[0]) })
}
