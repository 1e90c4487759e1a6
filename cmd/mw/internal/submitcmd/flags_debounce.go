package submitcmd

import (
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// debounceFlags returns the flags that change what --unique does with an unfinished task.
func debounceFlags() []cli.Flag {
	return []cli.Flag{
		&cli.DurationFlag{Name: "debounce", Usage: "with --unique, replace the waiting task, and start `D` after the last submit; a running task finishes first", DefaultText: "off"},
		&cli.DurationFlag{Name: "max-delay", Usage: "with --debounce, start at most `D` after the first of the replaced submits", DefaultText: "no limit"},
		&cli.BoolFlag{Name: "successor", Usage: "with --unique, queue one successor if the task with the key is running"},
	}
}

// readDebounce validates the flags of [debounceFlags] and stores them in spec. Call it after readStart.
func readDebounce(c *cli.Context, spec *task.Spec) error {
	replaces, delay, most := c.IsSet("debounce"), c.Duration("debounce"), c.Duration("max-delay")
	switch {
	case c.IsSet("max-delay") && !replaces:
		return cmdline.Usagef(c, "--max-delay requires --debounce")
	case !replaces && !c.Bool("successor"):
		return nil
	case !c.IsSet("unique"):
		return cmdline.Usagef(c, "--debounce and --successor require --unique")
	case replaces && (spec.Delay > 0 || !spec.At.IsZero()):
		return cmdline.Usagef(c, "--debounce sets the start time, so it cannot be combined with --at or --in")
	case delay < 0:
		return cmdline.Usagef(c, "--debounce is %s, must not be negative", delay)
	case c.IsSet("max-delay") && (most <= 0 || most < delay):
		return cmdline.Usagef(c, "--max-delay is %s, must be positive and at least as long as --debounce", most)
	case replaces:
		spec.Delay = task.Duration(delay)
	}
	spec.Debounce = &task.Debounce{Replace: replaces, MaxDelay: task.Duration(most)}
	return nil
}
