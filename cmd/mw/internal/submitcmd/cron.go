package submitcmd

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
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
				Action:      listSchedules,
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
		Action: listSchedules,
	}
}

// openSchedule connects for the schedule that the argument names. The caller closes the client.
func openSchedule(c *cli.Context) (name string, client *submit.Client, err error) {
	name = c.Args().First()
	switch err := task.CheckSchedule(name); {
	case name == "":
		return "", nil, cmdline.Usagef(c, "which schedule?")
	case c.NArg() > 1:
		return "", nil, cmdline.Usagef(c, "%s takes one schedule, got %q and %q", c.Command.Name, name, c.Args().Get(1))
	case err != nil:
		return "", nil, cmdline.Usagef(c, "%v", err)
	}
	if err := cmdline.CheckOutput(c); err != nil {
		return "", nil, err
	}
	client, err = connect.OpenClient(c)
	return name, client, err
}

// noSchedule says what to do about a schedule that is not there; other errors stay.
func noSchedule(err error, name string) error {
	if !errors.Is(err, submit.ErrNoSchedule) {
		return err
	}
	return &cmdline.Failure{Err: fmt.Errorf("there is no schedule %q", name), Code: cmdline.ExitFailed, Hint: `"mw cron" lists them`}
}

func runSchedule(c *cli.Context) error {
	name, client, err := openSchedule(c)
	if err != nil {
		return err
	}
	defer client.Close()
	h, err := client.RunSchedule(c.Context, name)
	if running, ok := errors.AsType[*submit.RunningError](err); ok {
		console.Notef("%s of %s has not ended: nothing was submitted", running.Task, name)
		return cmdline.Exit(1)
	}
	if err != nil {
		return noSchedule(err, name)
	}
	return foreground.Detach(c, h)
}

func removeSchedule(c *cli.Context) error {
	name, client, err := openSchedule(c)
	if err != nil {
		return err
	}
	defer client.Close()
	return noSchedule(client.DeleteSchedule(c.Context, name), name)
}

func listSchedules(c *cli.Context) error {
	client, err := connect.OpenForListing(c)
	if err != nil {
		return err
	}
	defer client.Close()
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
func printSchedule(c *cli.Context, client *submit.Client, name string) error {
	s, err := client.Schedule(c.Context, name)
	if err != nil {
		return noSchedule(err, name)
	}
	foreground.HintNoMaster(c.Context, client, idleSchedules)
	return scheduleListing([]submit.Schedule{s}, time.Now()).Print(c)
}

// idleSchedules is what becomes of schedules while no master leads.
const idleSchedules = "schedules make no tasks until one does (mw master)"

func scheduleListing(all []submit.Schedule, now time.Time) cmdline.Listing[submit.Schedule] {
	return cmdline.Listing[submit.Schedule]{
		Rows:   all,
		Header: []string{"NAME", "TIMES", "ZONE", "TASK", "LAST", "NEXT", "COMMAND"},
		Cells: func(s submit.Schedule) []string {
			return []string{s.Name, console.Abbreviate(s.Cron, 40), s.Zone, lastTask(s), lastText(s, now), nextText(s, now), console.Abbreviate(scheduledCommand(s), 400)}
		},
		ID:       func(s submit.Schedule) string { return s.Name },
		JSON:     func(s submit.Schedule) any { return newScheduleJSON(s) },
		Truncate: true,
	}
}

// lastTask names the last task as people type it; "" if there is none.
func lastTask(s submit.Schedule) string {
	if s.Last.ID == "" {
		return ""
	}
	return s.Last.ID.Short()
}

// lastText says what became of the last task.
func lastText(s submit.Schedule, now time.Time) string {
	t := s.Last
	switch {
	case s.Error != "":
		return "not made"
	case t.ID == "":
		return ""
	case t.Ended.IsZero():
		return view.StateText(t, now)
	}
	return t.State + " " + console.FormatAge(t.Ended, now) + " ago"
}

// nextText says when the next task comes, or why none does.
func nextText(s submit.Schedule, now time.Time) string {
	switch {
	case s.Err != nil:
		return "broken"
	case s.Paused:
		return "paused"
	case len(s.Next) == 0:
		return "never"
	case !s.Next[0].After(now):
		return "now"
	}
	next := "in " + console.FormatUntil(s.Next[0], now)
	if pauseEnds(s, now) {
		return "paused, " + next
	}
	return next
}

// pauseEnds reports whether the schedule has a pause that ends by itself, at its last time.
func pauseEnds(s submit.Schedule, now time.Time) bool {
	return !s.Paused && s.Schedule.Last.After(now.Add(time.Minute)) // the service's clock may be ahead a little
}

// scheduledCommand shows what a schedule runs; of one that is broken, why it is.
func scheduledCommand(s submit.Schedule) string {
	if s.Err != nil {
		return cmdline.ErrorText(s.Err)
	}
	spec, _ := task.ParseSpec([]byte(s.Spec)) // it is valid
	return view.SpecCommand(spec)
}

// scheduleJSON is a schedule as JSON shows it.
type scheduleJSON struct {
	Name    string         `json:"name"`
	Cron    string         `json:"cron"`
	Zone    string         `json:"zone,omitempty"`
	Overlap string         `json:"overlap,omitempty"`
	Missed  string         `json:"missed,omitempty"`
	Paused  bool           `json:"paused"`
	Broken  string         `json:"broken,omitempty"` // why it can make no tasks
	Next    []time.Time    `json:"next"`
	Last    time.Time      `json:"last,omitzero"`    // the last time that it has dealt with
	Skipped time.Time      `json:"skipped,omitzero"` // the last one at which it made no task
	Error   string         `json:"error,omitempty"`  // why it could make none at the last one
	Task    *view.TaskJSON `json:"task,omitempty"`   // the last one
	Spec    view.SpecJSON  `json:"spec"`
}

func newScheduleJSON(s submit.Schedule) scheduleJSON {
	spec, _ := task.ParseSpec([]byte(s.Spec))
	j := scheduleJSON{
		Name: s.Name, Cron: s.Cron, Zone: s.Zone, Overlap: s.Overlap, Missed: s.Missed, Paused: s.Paused, Next: []time.Time{},
		Last: s.Schedule.Last.UTC(), Skipped: s.Skipped.UTC(), Error: s.Error, Spec: view.NewSpecJSON(spec, false),
	}
	if s.Err != nil {
		j.Broken = cmdline.ErrorText(s.Err)
	}
	for _, at := range s.Next {
		j.Next = append(j.Next, at.UTC())
	}
	if s.Last.ID != "" {
		last := view.NewTaskJSON(s.Last, false)
		j.Task = &last
	}
	return j
}

// scheduleFlags are those of "mw submit" that make sense for many tasks.
func scheduleFlags() []cli.Flag {
	one := []string{"file", "dry-run", "schema", "array", "ordered", "tag", "max-fails", "detach", "follow", "stdin", "name", "key", "key-for", "unique", "at", "in", "after", "after-any", "after-failed"}
	return slices.DeleteFunc(SubmitCommand().Flags, func(f cli.Flag) bool { return slices.Contains(one, f.Names()[0]) })
}
