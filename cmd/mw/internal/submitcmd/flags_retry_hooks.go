package submitcmd

import (
	"os"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/syntax/units"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// policyFlags returns the flags for a task's start time, timeouts and retry policy.
func policyFlags() []cli.Flag {
	const category = "Timing and retries"
	return append(startFlags(category), []cli.Flag{
		&cli.DurationFlag{Category: category, Name: "timeout", Usage: "stop an attempt that runs longer than `D`", DefaultText: "none"},
		&cli.StringFlag{Category: category, Name: "signal", Usage: "send a signal before the time limit, so that the command can save a checkpoint; `SIG@D` is a value such as USR1@90 or USR1@5m; the prefix group: signals the whole process group"},
		&cli.DurationFlag{Category: category, Name: "expire", Usage: "stop the task, whether waiting or running, if it has not finished `D` after submission; for a delayed task, D counts from its start time", DefaultText: "never"},
		&cli.IntFlag{Category: category, Name: "retries", Usage: "retry up to `N` times after a failure or timeout; a command that exits 75 is retried without counting toward N"},
		&cli.StringFlag{Category: category, Name: "backoff", Usage: "exponential backoff range `D..D`: the delay between retries starts at the first value and doubles up to the second", DefaultText: "1s..10m"},
		&cli.StringFlag{Category: category, Name: "retry-on", Usage: "retry only on these exit `CODES`, such as 1,130-140; 124 means a timeout", DefaultText: "any nonzero code"},
		&cli.StringFlag{Category: category, Name: "fail-on", Usage: "never retry on these exit `CODES`"},
		&cli.BoolFlag{Category: category, Name: "at-most-once", Usage: "never run the task twice; if its worker dies or is stopped during the run, the task ends in the state \"lost\""},
		&cli.DurationFlag{Category: category, Name: "grace", Usage: "when stopping the command, wait `D` between SIGTERM and SIGKILL; at most 1h", DefaultText: "the worker's --grace"},
	}...)
}

// readPolicy validates the timeout and retry flags and stores them in spec.
func readPolicy(c *cli.Context, spec *task.Spec) error {
	spec.Timeout = task.Duration(c.Duration("timeout"))
	if spec.Timeout < 0 {
		return cmdline.Usagef(c, "--timeout is %s, must not be negative", c.Duration("timeout"))
	}
	if spec.Expire = task.Duration(c.Duration("expire")); spec.Expire < 0 {
		return cmdline.Usagef(c, "--expire is %s, must not be negative", c.Duration("expire"))
	}
	if err := readSignal(c, spec); err != nil {
		return err
	}
	spec.Grace, spec.AtMostOnce = task.Duration(c.Duration("grace")), c.Bool("at-most-once")
	if grace := c.Duration("grace"); grace < 0 || grace > task.MaxGrace {
		return cmdline.Usagef(c, "--grace is %s, must be from 0 to %s", grace, task.MaxGrace)
	}
	spec.Retries = c.Int("retries")
	if spec.AtMostOnce && spec.Retries > 0 {
		return cmdline.Usagef(c, "--at-most-once cannot be combined with --retries")
	}
	if spec.Retries < 0 || spec.Retries > task.MaxRetries {
		return cmdline.Usagef(c, "--retries is %d, must be from 0 to %d", spec.Retries, task.MaxRetries)
	}
	if spec.Retries == 0 {
		for _, name := range []string{"backoff", "retry-on", "fail-on"} {
			if c.IsSet(name) && os.Getenv("MW_SUBMIT_"+cmdline.EnvName(name)) == "" {
				return cmdline.Usagef(c, "--%s requires --retries", name)
			}
		}
		return nil
	}
	spec.RetryOn, spec.FailOn = readExitCodes(c, "retry-on"), readExitCodes(c, "fail-on")
	return readBackoff(c, &spec.Backoff)
}

// readSignal stores --signal in a spec whose time limits are already set. A script may name a signal
// and leave the time limit to the command line.
func readSignal(c *cli.Context, spec *task.Spec) error {
	if c.String("signal") == "" {
		return nil
	}
	switch s, err := task.ParseSignal(c.String("signal")); {
	case err != nil:
		return cmdline.Usagef(c, "--signal: %v", err)
	case spec.Timeout > 0 || spec.Expire > 0:
		spec.Signal = &s
	case scriptOf(c) == nil && os.Getenv("MW_SUBMIT_SIGNAL") == "":
		return cmdline.Usagef(c, "--signal requires --timeout or --expire")
	}
	return nil
}

// readExitCodes splits a comma-separated flag value. [task.Spec.Validate] checks the items later.
func readExitCodes(c *cli.Context, flag string) task.ExitCodes {
	if c.String(flag) == "" {
		return nil
	}
	return strings.Split(strings.ReplaceAll(c.String(flag), " ", ""), ",")
}

func readBackoff(c *cli.Context, b *task.Backoff) error {
	text := c.String("backoff")
	if text == "" {
		return nil
	}
	first, most, ok := units.ParseRange(text)
	if !ok || first < time.Millisecond {
		return cmdline.Usagef(c, "--backoff: got %q, want a range such as 1s..10m or a duration such as 30s", text)
	}
	*b = task.Backoff{First: task.Duration(first), Most: task.Duration(most)}
	return nil
}

// hookFlags returns the flags for hooks, which are commands submitted when a task finishes.
func hookFlags() []cli.Flag {
	const category = "Hooks"
	return []cli.Flag{
		&cli.StringFlag{Category: category, Name: "on-failure", Usage: "submit `CMD` if the task fails and has no retries left; the hook gets the environment variables MW_ENDED_ID, MW_ENDED_NAME, MW_ENDED_STATE, MW_ENDED_EXIT, MW_ENDED_ATTEMPTS and MW_ENDED_OUTPUT (a file)"},
		&cli.StringFlag{Category: category, Name: "on-success", Usage: "submit `CMD` if the task succeeds"},
		webhookFlag(category),
	}
}

// readHooks validates the hook flags and stores them in spec.
func readHooks(c *cli.Context, spec *task.Spec) error {
	for name, hook := range map[string]**task.Spec{"on-failure": &spec.OnFailure, "on-success": &spec.OnSuccess} {
		if !c.IsSet(name) {
			continue
		}
		*hook = &task.Spec{Shell: c.String(name)}
		escapeInvalidUTF8(*hook)
		if err := (*hook).Validate(); err != nil {
			return cmdline.Usagef(c, "--%s: %v", name, err)
		}
	}
	return nil
}
