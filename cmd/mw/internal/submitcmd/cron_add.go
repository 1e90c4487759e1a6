package submitcmd

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/timetable"
	"github.com/urfave/cli/v2"
)

func cronAddCommand() *cli.Command {
	const theme = "Times"
	return &cli.Command{
		Name: "add", Usage: "make a schedule, replace it, or change its times",
		UsageText: "mw cron add NAME 'TIMES' [flags] -- PROGRAM [ARGUMENT]…\n   mw cron add NAME 'TIMES' [flags] 'COMMAND LINE'\n" +
			"   mw cron add NAME 'TIMES' [--zone ZONE] [--overlap RULE] [--missed RULE]",
		Description: `TIMES are minute, hour, day of the month, month and day of the week, as in a
crontab: '0 3 * * *' is every night at 3:00, '*/10 8-17 * * MON-FRI' every ten
minutes on working days. A sixth field in front is the seconds. L is the last
day of the month, and MON#1 its first Monday. @hourly, @daily, @weekly, @monthly
and @yearly work, and @every 90s.

When clocks change, a time that they skip comes right after it, and one that
they show twice comes once, as with cron(8). With a star in the minutes or hours
the clocks count as they are.

A schedule that has the name already is replaced, which is said. Without a
command it gets other times, and keeps its command and all its flags. All flags
of "mw submit" that make sense for many tasks work, too.

Examples:
   mw cron add nightly '0 3 * * *' --overlap skip --retries 2 --need tape \
      --on-failure 'mw logs --stderr $MW_ENDED_ID | mail ops' -- /opt/backup.sh
   mw cron add nightly '30 4 * * *'       the same, but at 4:30
   mw cron add report '30 7 * * MON' --zone Europe/Berlin 'make | mail boss'
   mw cron add poll '@every 90s' --expire 80s -- ./poll`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Category: theme, Name: "zone", Usage: "by the clocks of `ZONE`, such as Europe/Berlin", DefaultText: "that of this machine"},
			&cli.StringFlag{Category: theme, Name: "overlap", Usage: "if the last task has not ended: `RULE` is skip (leave that time out), queue (start when it has) or replace (cancel it first)", DefaultText: "both run"},
			&cli.StringFlag{Category: theme, Name: "missed", Usage: "what to do for times at which no master led: `RULE` is run-once (one task for all of them) or skip", DefaultText: "run-once"},
		}, scheduleFlags()...),
		Action: addSchedule,
	}
}

// cronWords are the name and the times in front of the flags of "mw cron add". They are taken out
// of the command line, so that what is left is like that of "mw submit".
type cronWords struct{ name, times string }

func addSchedule(c *cli.Context) error {
	first, ok := c.Context.Value(cronWords{}).(cronWords)
	if !ok {
		words := c.Args().Slice()
		if len(words) > 2 && words[1] == "@every" { // without quotes
			words = slices.Concat(words[:1], []string{words[1] + " " + words[2]}, words[3:])
		}
		if len(words) < 2 || strings.HasPrefix(words[1], "-") {
			return cmdline.Usagef(c, "add needs a name and times, as in: mw cron add nightly '0 3 * * *' -- PROGRAM")
		}
		if len(strings.Fields(words[1])) < 2 && !strings.HasPrefix(words[1], "@") {
			return cmdline.Usagef(c, "%q is not all of TIMES: put the five fields into one pair of quotes, as '0 3 * * *'", words[1])
		}
		first = cronWords{words[0], words[1]}
		line := slices.Concat(cmdline.Argv(c)[:len(cmdline.Argv(c))-c.NArg()], words[2:])
		return cmdline.Rerun(context.WithValue(c.Context, cronWords{}, first), c, line)
	}
	if c.IsSet("script") && scriptOf(c) == nil {
		return submitScript(c)
	}
	if c.NArg() == 0 && !c.IsSet("handler") {
		return retimeSchedule(c, first)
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
	before, err := client.PutSchedule(c.Context, first.name, schedule)
	if err != nil {
		return err
	}
	if before != nil {
		console.Notef("replaces a schedule of that name: %s %s", strings.TrimSpace(before.Cron+" "+before.Zone), before.Command)
	}
	spec, _ := task.ParseSpec([]byte(schedule.Spec)) // it is valid
	if err := noteUnoffered(c.Context, client, spec.Needs); err != nil {
		return err
	}
	return printSchedule(c, client, first.name)
}

// noteUnoffered says what of needs nobody has: tasks that come at night would wait for it unseen.
func noteUnoffered(ctx context.Context, client ops.Queue, needs task.Amounts) error {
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
		offered := slices.ContainsFunc(workers, func(w ops.Worker) bool { return w.Offers[name] > 0 })
		if name != task.CPUs && !limited && !offered {
			console.Notef("no worker offers %s and no limit has that name: the tasks will wait for it (mw worker --offer, mw limit set)", name)
		}
	}
	return nil
}

// parseSchedule makes a schedule of the command line.
func parseSchedule(c *cli.Context, first cronWords) (task.Schedule, error) {
	s, err := parseTimes(c, first, "")
	if err != nil {
		return s, err
	}
	spec, err := ParseSpec(c, cmdline.Argv(c))
	if err != nil {
		return s, err
	}
	if spec.Shell == fromStdin {
		return s, cmdline.Usagef(c, "- is no command")
	}
	if script := scriptOf(c); script != nil {
		if script.job != nil && script.job.Singleton {
			return s, cmdline.Usagef(c, "%s waits for tasks of its name: the schedule does that with --overlap queue", script.Name)
		}
		if err := script.complete(c, &spec, submit.Elements{}); err != nil {
			return s, err
		}
		spec.Name = "" // it is the schedule's
	}
	s.Spec = task.Inline(spec.WithRequires().Encode())
	if err := s.Validate(); err != nil {
		return s, cmdline.Usagef(c, "%v", err)
	}
	return s, nil
}

// parseTimes makes a schedule without tasks of the command line. Without --zone, its times are by
// the clocks of that zone, or of this machine if it is "".
func parseTimes(c *cli.Context, first cronWords, zone string) (s task.Schedule, err error) {
	if err := task.CheckSchedule(first.name); err != nil {
		return s, cmdline.Usagef(c, "%v", err)
	}
	s = task.Schedule{Cron: strings.Join(strings.Fields(first.times), " "), Zone: c.String("zone"), Overlap: c.String("overlap")}
	if s.Zone == "" && !strings.HasPrefix(s.Cron, "@every ") {
		s.Zone = zone
	}
	if s.Zone == "" && !strings.HasPrefix(s.Cron, "@every ") {
		if s.Zone = localZone(); s.Zone == "" {
			return s, cmdline.Usagef(c, "this machine does not say which time zone it is in: give --zone, such as Europe/Berlin")
		}
	}
	table, err := timetable.Parse(s.Cron, s.Zone)
	if err != nil {
		return s, cmdline.Usagef(c, "%v", err)
	}
	if table.Next(time.Now()).IsZero() {
		return s, cmdline.Usagef(c, "%q never comes", s.Cron)
	}
	switch missed := c.String("missed"); missed {
	case "", "run-once":
	case task.MissedSkip:
		s.Missed = missed
	default:
		return s, cmdline.Usagef(c, "--missed: %q is neither run-once nor skip", missed)
	}
	if !slices.Contains([]string{"", task.OverlapSkip, task.OverlapQueue, task.OverlapReplace}, s.Overlap) {
		return s, cmdline.Usagef(c, "--overlap: %q is none of skip, queue, replace", s.Overlap)
	}
	return s, nil
}

// localZone names the time zone of this machine, "" if it cannot be found out.
func localZone() string {
	if name := strings.TrimPrefix(os.Getenv("TZ"), ":"); name != "" {
		if _, err := time.LoadLocation(name); err == nil {
			return name
		}
	}
	if file, err := filepath.EvalSymlinks("/etc/localtime"); err == nil {
		if _, name, ok := strings.Cut(file, "/zoneinfo/"); ok {
			return name
		}
	}
	text, _ := os.ReadFile("/etc/timezone")
	name := strings.TrimSpace(string(text))
	if _, err := time.LoadLocation(name); err == nil && name != "" {
		return name
	}
	if _, offset := time.Now().Zone(); offset == 0 {
		return "UTC"
	}
	return ""
}

// retimeSchedule gives a schedule other times, and the rules about them that are given. Its
// command, with all its flags, stays.
func retimeSchedule(c *cli.Context, first cronWords) error {
	if name := commandFlag(c); name != "" {
		return cmdline.Usagef(c, "--%s needs a command: only --zone, --overlap and --missed can be changed without", name)
	}
	if _, err := parseTimes(c, first, "UTC"); err != nil { // before we connect
		return err
	}
	client, err := connect.OpenClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	before, err := client.Schedule(c.Context, first.name)
	if errors.Is(err, submit.ErrNoSchedule) {
		return cmdline.Usagef(c, "there is no schedule %q: a new one needs a command", first.name)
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
	if err := client.Reschedule(c.Context, first.name, timing); err != nil {
		return err
	}
	console.Notef("%s keeps its command and flags; its times were %s", first.name, strings.TrimSpace(before.Cron+" "+before.Zone))
	return printSchedule(c, client, first.name)
}

// commandFlag names a flag on the command line that is about the command; "" if there is none.
func commandFlag(c *cli.Context) string {
	others := cmdline.ServiceFlags()
	for _, f := range scheduleFlags() {
		name := f.Names()[0]
		isOther := slices.ContainsFunc(others, func(o cli.Flag) bool { return o.Names()[0] == name })
		if variable := "MW_CRON_ADD_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_")); !isOther && c.IsSet(name) && os.Getenv(variable) == "" {
			return name
		}
	}
	return ""
}
