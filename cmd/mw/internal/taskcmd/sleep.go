package taskcmd

import (
	"errors"
	"fmt"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/urfave/cli/v2"
)

// SleepCommand returns the "mw sleep" command.
func SleepCommand() *cli.Command {
	return &cli.Command{
		Name:      "sleep",
		Usage:     "suspend a task from inside, without occupying a slot",
		UsageText: "mw sleep NAME DURATION",
		Description: `Stores the wake time, and kills all of the task's processes. No traps run.
At the wake time, the script starts again from the top, and mw sleep exits
with 0. Use "mw step" for commands that must not run again.

Cancelling the task wakes the script, and mw sleep exits with 130. The script
can then run steps that clean up.

Examples:
   mw sleep cool-off 30d`,
		OnUsageError: failTaskOnUsageError,
		Action: func(c *cli.Context) error {
			seconds, misuse := parseWait(c.Args().Get(1))
			if c.NArg() != 2 {
				misuse = errors.New("sleep needs a name and a duration")
			}
			return awaitEntry(c, misuse, seconds)
		},
	}
}

func parseWait(text string) (seconds *float64, err error) {
	d, err := cmdline.ParseDuration(text)
	if err != nil || d < 0 {
		return nil, fmt.Errorf("%.40q is not a duration such as 30s or 3d", text)
	}
	return new(d.Seconds()), nil
}

// exitNoMessage is the exit code of timeout(1).
const exitNoMessage = 124

// awaitEntry performs "mw sleep" or "mw receive".
func awaitEntry(c *cli.Context, misuse error, seconds *float64) error {
	return withJournal(c, misuse, func(j taskJournal, key journal.Key) error {
		e, err := j.call(parent.JournalCall{Request: journal.Request{Key: key, Seconds: seconds}})
		switch {
		case err != nil:
			return err
		case e.TimedOut:
			return cmdline.Exit(exitNoMessage)
		}
		return printAndExit(c, e.Value, 0)
	})
}
