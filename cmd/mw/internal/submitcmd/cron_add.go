package submitcmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/sys/hostinfo"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/timetable"
	"github.com/urfave/cli/v2"
)

func cronAddCommand() *cli.Command {
	return &cli.Command{
		Name: "add", Usage: "create or replace a schedule, or change its times",
		UsageText: "mw cron add NAME 'TIMES' [flags] PROGRAM [ARGUMENT]…\n   mw cron add NAME 'TIMES' [flags] 'COMMAND LINE'\n" +
			"   mw cron add NAME 'TIMES' [flags] --file FILE\n   mw cron add NAME 'TIMES' [--zone ZONE] [--overlap RULE] [--missed RULE]",
		Description: `TIMES is a cron expression: minute, hour, day of month, month and day of week.
'0 3 * * *' runs every night at 3:00, and '*/10 8-17 * * MON-FRI' runs every ten
minutes during working hours. An optional sixth field, placed first, sets the
seconds. L is the last day of the month, and MON#1 is the first Monday. You can
also use @hourly, @daily, @weekly, @monthly, @yearly and intervals: @every 90s.

Daylight saving time is handled as in cron(8). A run in the skipped hour starts
right after the change, and a run in the repeated hour happens only once.
Expressions with * in the minute or hour field simply follow the clock.

If you have a schedule named NAME, it is replaced and a notice is printed. If
you give no command, only the times change; the command and its flags are kept.
The flags of "mw submit" that apply to a recurring task are accepted too,
including --file, --array and --script. Each run receives its scheduled time in
MW_SCHEDULED_TIME.

Examples:
   mw cron add nightly '0 3 * * *' --overlap skip --retries 2 --need tape \
      --on-failure 'mw logs --stderr $MW_ENDED_ID | mail ops' -- /opt/backup.sh
   mw cron add nightly '30 4 * * *'       move the same schedule to 4:30
   mw cron add report '30 7 * * MON' --zone Europe/Berlin 'make | mail boss'
   mw cron add poll '@every 90s' --expire 80s --here ./poll`,
		Flags:  slices.Concat([]cli.Flag{anyOwnerFlag()}, timingFlags(), scheduleFlags()),
		Action: addSchedule,
	}
}

// timingFlags returns the flags that control when a schedule submits its tasks.
func timingFlags() []cli.Flag {
	const category = "Times"
	return []cli.Flag{
		&cli.StringFlag{Category: category, Name: "zone", Usage: "interpret TIMES in the time zone `ZONE`, such as Europe/Berlin", DefaultText: "this machine's time zone"},
		&cli.StringFlag{Category: category, Name: "overlap", Usage: "what to do if the previous task has not finished: `RULE` is skip (omit this run), queue (start after that task) or replace (cancel that task first)", DefaultText: "both run"},
		&cli.StringFlag{Category: category, Name: "missed", Usage: "how to handle runs that were missed while no master was active: `RULE` is run-once (submit one task for all missed runs), all (submit each, oldest first) or skip", DefaultText: "run-once"},
		&cli.DurationFlag{Category: category, Name: "jitter", Usage: "delay each run by a random time of up to `D`", DefaultText: "none"},
	}
}

// cronArgs holds the NAME and TIMES arguments of "mw cron add". They are removed from the command
// line so that the rest can be parsed like the arguments of "mw submit".
type cronArgs struct{ name, times string }

func addSchedule(c *cli.Context) error {
	first, ok := c.Context.Value(cronArgs{}).(cronArgs)
	if !ok {
		words := c.Args().Slice()
		if len(words) > 2 && words[1] == "@every" { // "@every 90s" was typed without quotes.
			words = slices.Concat(words[:1], []string{words[1] + " " + words[2]}, words[3:])
		}
		if len(words) < 2 || strings.HasPrefix(words[1], "-") {
			return cmdline.Usagef(c, "add needs a name and a cron expression, as in: mw cron add nightly '0 3 * * *' -- PROGRAM")
		}
		if len(strings.Fields(words[1])) < 2 && !strings.HasPrefix(words[1], "@") {
			return cmdline.Usagef(c, "%q is not a complete cron expression: quote all five fields together, as in '0 3 * * *'", words[1])
		}
		first = cronArgs{words[0], words[1]}
		line := slices.Concat(cmdline.Argv(c)[:len(cmdline.Argv(c))-c.NArg()], words[2:])
		return cmdline.Rerun(context.WithValue(c.Context, cronArgs{}, first), c, line)
	}
	if c.IsSet("script") && scriptOf(c) == nil {
		return submitScript(c)
	}
	if c.NArg() == 0 && !c.IsSet("handler") && !c.IsSet("file") {
		return reschedule(c, first)
	}
	schedule, err := parseSchedule(c, first)
	if err != nil {
		return err
	}
	client, err := connect.OpenClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	before, err := client.PutSchedule(storingContext(c), first.name, schedule)
	if err != nil {
		return suggestAnyOwner(err)
	}
	if before != nil {
		console.Notef("replaced the existing schedule: %s %s", timesText(*before), before.Command)
		after, err := client.Schedule(c.Context, first.name)
		if err != nil {
			return err
		}
		for _, change := range replacedSettings(*before, after) {
			console.Notef("%s", change)
		}
	}
	spec := specOf(schedule)
	if len(spec.AfterSchedules) > 0 {
		warnAboutWaits(c, client, []ops.Schedule{ops.ScheduleView(first.name, schedule)}, nil)
	}
	if err := warnUnavailableResources(c.Context, client, spec.Needs); err != nil {
		return err
	}
	return printSchedule(c, client, first.name)
}

// warnUnavailableResources warns about each required resource that no worker or limit provides.
// Without the warning, scheduled tasks could wait for the resource unnoticed.
func warnUnavailableResources(ctx context.Context, client ops.Queue, needs task.Amounts) error {
	if len(needs) == 0 {
		return nil
	}
	limits, _, err := client.Limits(ctx)
	if err != nil {
		return err
	}
	workers, err := client.Workers(ctx)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(needs)) {
		limited := slices.ContainsFunc(limits, func(l ops.Limit) bool { return l.Name == name })
		offered := slices.ContainsFunc(workers, func(w ops.Worker) bool { return w.Offers.Covers(task.Amounts{name: 1}) })
		if name != task.CPUs && !limited && !offered {
			console.Notef("no worker offers %s and no limit has that name, so the tasks will wait (see mw worker --offer, mw limit set)", name)
		}
	}
	return nil
}

// parseSchedule builds a schedule from the command line.
func parseSchedule(c *cli.Context, first cronArgs) (task.Schedule, error) {
	s, err := parseTimes(c, first, "")
	if err != nil {
		return s, err
	}
	readSpec := scheduledTask
	if c.IsSet("file") {
		readSpec = scheduledWorkflow
	}
	spec, err := readSpec(c, connect.WithClient)
	if err != nil {
		return s, err
	}
	s.Spec = task.Inline(spec.WithRequires().Encode())
	return s, cmdline.AsUsage(c, s.Validate())
}

// A connector calls a function with a temporary connection. Only a schedule with inputs needs one for parsing.
type connector func(*cli.Context, func(ops.Queue) error) error

// quotedCronEscape matches a quoted format of date(1) with cron's escape for %. Outside quotes, the shell removes the backslash.
var quotedCronEscape = lazyregexp.New(`(["']\+|\+["'])[^"']*\\%`)

func isEscapedDateFormat(word string) bool {
	return strings.HasPrefix(word, "+") && strings.Contains(word, `\%`) || quotedCronEscape().MatchString(word)
}

// scheduledTask reads the command, script or array of "mw cron add".
func scheduledTask(c *cli.Context, withClient connector) (task.Spec, error) {
	spec, err := ParseSpec(c, cmdline.Argv(c))
	if err != nil {
		return spec, err
	}
	if scriptOf(c) == nil && (quotedCronEscape().MatchString(spec.Shell) || slices.ContainsFunc(spec.Argv, isEscapedDateFormat)) {
		return spec, cmdline.Usagef(c, `the date format contains \%%, and mw keeps the backslash, unlike cron: write %% instead, or use "mw cron import"`)
	}
	if isTyped(c, "param") {
		return spec, cmdline.Usagef(c, "--param requires --file")
	}
	elements, err := readArray(c, &spec)
	if err != nil {
		return spec, err
	}
	if spec.Shell == fromStdin {
		return spec, cmdline.Usagef(c, "a schedule cannot read commands from stdin (-)")
	}
	if script := scriptOf(c); script != nil {
		if script.job != nil && script.job.Singleton {
			return spec, cmdline.Usagef(c, "%s uses --dependency=singleton; for a schedule, use --overlap queue instead", script.Name)
		}
		if err := script.complete(c, &spec, elements); err != nil {
			return spec, err
		}
		spec.Name = "" // Clear the name, because the tasks are named after the schedule.
	}
	if err := checkInputs(c, spec, elements, false); err != nil {
		return spec, err
	}
	if scratchFlag(c) != "" {
		if err := withClient(c, func(client ops.Queue) error { return uploadInputs(c, client, &spec, elements) }); err != nil {
			return spec, err
		}
		spec.Uploads = nil // A repair compares the runs with their schedule instead.
	}
	return workflow.Recurring(spec, elements.Values, elements.Chosen), nil
}

// parseTimes parses the command line into a schedule that has no task spec yet. The time zone comes
// from --zone, or else from the zone parameter, or else from this machine.
func parseTimes(c *cli.Context, first cronArgs, zone string) (s task.Schedule, err error) {
	if err := task.CheckSchedule(first.name); err != nil {
		return s, cmdline.Usagef(c, "%v", err)
	}
	s = task.Schedule{
		Cron: first.times, Zone: c.String("zone"), Overlap: c.String("overlap"), Missed: c.String("missed"), Jitter: task.Duration(c.Duration("jitter")),
	}
	if s, err = completeTimes(s, zone); err != nil {
		return s, cmdline.Usagef(c, "%v", err)
	}
	return s, nil
}

// completeTimes checks the times and rules of a schedule as the user wrote them, and returns their stored form. The
// zone parameter is the default time zone, or else "" for this machine's. The errors name the flags.
func completeTimes(s task.Schedule, zone string) (_ task.Schedule, err error) {
	s.Cron = strings.Join(strings.Fields(s.Cron), " ")
	if s.Zone == "" && !strings.HasPrefix(s.Cron, "@every ") {
		s.Zone = zone
	}
	if s.Zone == "" && !strings.HasPrefix(s.Cron, "@every ") {
		if s.Zone, err = hostinfo.LocalZoneName(time.Now()); err != nil {
			return s, fmt.Errorf("%w: pass --zone, such as Europe/Berlin", err)
		}
	}
	table, err := timetable.Parse(s.Cron, s.Zone)
	if err != nil {
		return s, err
	}
	if table.Next(time.Now()).IsZero() {
		return s, fmt.Errorf("%q does not match any future time", s.Cron)
	}
	for i, at := 0, table.Next(time.Now()); i < 10 && s.Jitter != 0; i++ {
		next := table.Next(at)
		if gap := next.Sub(at); s.Jitter < 0 || gap > 0 && time.Duration(s.Jitter) >= gap {
			return s, fmt.Errorf("--jitter is %s, must be shorter than the time between two runs, and not negative", time.Duration(s.Jitter))
		}
		at = next
	}
	if s.Missed == "run-once" {
		s.Missed = ""
	}
	switch {
	case !slices.Contains([]string{"", task.MissedSkip, task.MissedAll}, s.Missed):
		return s, fmt.Errorf("--missed: got %q, want run-once, all or skip", s.Missed)
	case !slices.Contains([]string{"", task.OverlapSkip, task.OverlapQueue, task.OverlapReplace}, s.Overlap):
		return s, fmt.Errorf("--overlap: got %q, want skip, queue or replace", s.Overlap)
	case s.Missed == task.MissedAll && s.Overlap != "" && s.Overlap != task.OverlapQueue:
		return s, fmt.Errorf("--overlap %s would drop the runs that --missed all submits: use --overlap queue", s.Overlap)
	}
	return s, nil
}

// reschedule changes the times of an existing schedule, and its --overlap and --missed rules if
// given. The schedule keeps its command and task flags.
func reschedule(c *cli.Context, first cronArgs) error {
	if name := firstTaskFlag(c); name != "" {
		return cmdline.Usagef(c, "--%s needs a command; without a command, only --zone, --overlap, --missed and --jitter can be changed", name)
	}
	if _, err := parseTimes(c, first, "UTC"); err != nil { // Validate before connecting.
		return err
	}
	client, err := connect.OpenClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	before, err := client.Schedule(c.Context, first.name)
	if errors.Is(err, submit.ErrNoSchedule) {
		return cmdline.Usagef(c, "there is no schedule %q; to create it, give a command", first.name)
	}
	if err != nil {
		return err
	}
	times, err := parseTimes(c, first, before.Zone)
	if err != nil {
		return err
	}
	timing := ops.Timing{Cron: times.Cron, Zone: times.Zone}
	if c.IsSet("overlap") {
		timing.Overlap = &times.Overlap
	}
	if c.IsSet("missed") {
		timing.Missed = &times.Missed
	}
	if c.IsSet("jitter") {
		timing.Jitter = &times.Jitter
	}
	err = suggestAnyOwner(client.Reschedule(storingContext(c), first.name, timing))
	if _, invalid := errors.AsType[ops.InvalidError](err); invalid {
		return cmdline.Usagef(c, "%s", cmdline.ErrorText(err))
	} else if err != nil {
		return err
	}
	console.Notef("rescheduled %s, keeping its command and flags; the previous times were %s", first.name, timesText(before))
	return printSchedule(c, client, first.name)
}

// firstTaskFlag returns the name of a flag on the command line that configures the task rather than
// the schedule, or "" if there is none.
func firstTaskFlag(c *cli.Context) string {
	for _, f := range scheduleFlags() {
		name := f.Names()[0]
		if variable := "MW_CRON_ADD_" + cmdline.EnvName(name); !cmdline.IsGlobal(f) && slices.ContainsFunc(f.Names(), c.IsSet) && os.Getenv(variable) == "" {
			return name
		}
	}
	return ""
}
