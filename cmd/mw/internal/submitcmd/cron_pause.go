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

func cronPauseCommand() *cli.Command {
	return &cli.Command{
		Name: "pause", Usage: "pause a schedule", UsageText: "mw cron pause [flags] NAME",
		Description: `Runs that fall due during the pause are skipped. The pause lasts until you run
"mw cron resume", or until --for has elapsed. "mw cron run" still works on a
paused schedule.

Examples:
   mw cron pause nightly
   mw cron pause nightly --for 7d`,
		Flags: append([]cli.Flag{
			&cli.DurationFlag{Name: "for", Usage: "resume automatically after `D`", DefaultText: "wait for mw cron resume"},
		}, cmdline.GlobalFlags()...),
		Action: func(c *cli.Context) error {
			length := c.Duration("for")
			if c.IsSet("for") && length <= 0 {
				return cmdline.Usagef(c, "--for is %s, must be greater than 0", length)
			}
			return updateSchedule(c, func(client ops.Queue, name string) error { return client.PauseSchedule(c.Context, name, length) })
		},
	}
}

func cronResumeCommand() *cli.Command {
	return &cli.Command{
		Name: "resume", Usage: "resume a paused schedule", UsageText: "mw cron resume [flags] NAME",
		Description: "Runs that fell due during the pause are skipped. See \"mw help cron\".",
		Flags:       cmdline.GlobalFlags(),
		Action: func(c *cli.Context) error {
			return updateSchedule(c, func(client ops.Queue, name string) error { return client.ResumeSchedule(c.Context, name) })
		},
	}
}

// updateSchedule calls the change function for the schedule named on the command line, and then
// prints the schedule.
func updateSchedule(c *cli.Context, change func(client ops.Queue, name string) error) error {
	return withSchedule(c, func(client ops.Queue, name string) error {
		if err := change(client, name); err != nil {
			return err
		}
		return printSchedule(c, client, name)
	})
}

// warnAboutPauses reports the pauses that a deployment discards or bypasses. The orphans are the schedules that it no
// longer defines. A new schedule may be an orphan under another name, but mw cannot know that.
func warnAboutPauses(orphans []ops.Schedule, removed, created []string) {
	var paused []string
	for _, s := range orphans {
		if s.State != ops.SchedulePaused || s.PausedByRestore && !s.Paused {
			continue
		}
		until := ""
		if !s.PausedUntil.IsZero() {
			until = " until " + s.PausedUntil.Local().Format(time.DateTime)
		}
		if paused = append(paused, s.Name); slices.Contains(removed, s.Name) {
			console.Notef("warning: the schedule %s was paused%s, and that pause is lost with it", s.Name, until)
		}
	}
	if len(paused) == 0 {
		return
	}
	for _, name := range created {
		const format = `warning: the new schedule %s is active; if it replaces the paused schedule %s, run "mw cron pause %[1]s"`
		console.Notef(format, name, strings.Join(paused, " or "))
	}
}
