package submitcmd

import (
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/urfave/cli/v2"
)

func cronPauseCommand() *cli.Command {
	return &cli.Command{
		Name: "pause", Usage: "submit nothing more for a schedule", UsageText: "mw cron pause [flags] NAME",
		Description: `Times that come during a pause are left out. It ends with "mw cron resume", or
by itself after --for. "mw cron run" works meanwhile.

Examples:
   mw cron pause nightly
   mw cron pause nightly --for 7d`,
		Flags: append([]cli.Flag{
			&cli.DurationFlag{Name: "for", Usage: "go on by itself after `D`", DefaultText: "wait for mw cron resume"},
		}, cmdline.GlobalFlags()...),
		Action: cmdline.FlagsAfterName(func(c *cli.Context) error {
			length := c.Duration("for")
			if c.IsSet("for") && length <= 0 {
				return cmdline.Usagef(c, "--for is %s, must be more than 0", length)
			}
			return switchSchedule(c, func(client ops.Queue, name string) error { return client.PauseSchedule(c.Context, name, length) })
		}),
	}
}

func cronResumeCommand() *cli.Command {
	return &cli.Command{
		Name: "resume", Usage: "go on with a paused schedule", UsageText: "mw cron resume [flags] NAME",
		Description: "Times that come during a pause are left out. See \"mw help cron\".",
		Flags:       cmdline.GlobalFlags(),
		Action: cmdline.FlagsAfterName(func(c *cli.Context) error {
			return switchSchedule(c, func(client ops.Queue, name string) error { return client.ResumeSchedule(c.Context, name) })
		}),
	}
}

// switchSchedule changes the schedule that the argument names, and lists it.
func switchSchedule(c *cli.Context, change func(client ops.Queue, name string) error) error {
	return withSchedule(c, func(client ops.Queue, name string) error {
		if err := change(client, name); err != nil {
			return err
		}
		return printSchedule(c, client, name)
	})
}
