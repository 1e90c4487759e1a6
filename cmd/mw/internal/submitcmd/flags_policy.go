package submitcmd

import (
	"os"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// policyFlags are the flags of "mw submit" about how long a command may take, and what
// follows when it fails.
func policyFlags() []cli.Flag {
	const theme = "Time and failures"
	return append(startFlags(theme), []cli.Flag{
		&cli.DurationFlag{Category: theme, Name: "timeout", Usage: "end the command after `D`", DefaultText: "none"},
		&cli.DurationFlag{Category: theme, Name: "expire", Usage: "end the task `D` after it was submitted, or after its time if it is for later, whether it runs, waits or was never started", DefaultText: "never"},
		&cli.IntFlag{Category: theme, Name: "retries", Usage: "after a failure or a timeout try again, `N` times at most; exit code 75 asks for a try that does not count"},
		&cli.StringFlag{Category: theme, Name: "backoff", Usage: "wait `D..D` before the next try: twice as long each time, from the first to the last", DefaultText: "1s..10m"},
		&cli.StringFlag{Category: theme, Name: "retry-on", Usage: "try again only after these exit `CODES`, as 1,130-140; 124 is a timeout", DefaultText: "all but 0"},
		&cli.StringFlag{Category: theme, Name: "fail-on", Usage: "never try again after these exit `CODES`"},
		&cli.BoolFlag{Category: theme, Name: "at-most-once", Usage: "never run it a second time: if its worker dies or is stopped meanwhile, the task ends as lost"},
		&cli.DurationFlag{Category: theme, Name: "grace", Usage: "when the command has to end, wait `D` between SIGTERM and SIGKILL, an hour at most", DefaultText: "what \"mw worker --grace\" says"},
	}...)
}

// readPolicy puts into the spec what policyFlags say.
func readPolicy(c *cli.Context, spec *task.Spec) error {
	spec.Timeout = task.Duration(c.Duration("timeout"))
	if spec.Timeout < 0 {
		return cmdline.Usagef(c, "--timeout is %s, must not be negative", c.Duration("timeout"))
	}
	if spec.Expire = task.Duration(c.Duration("expire")); spec.Expire < 0 {
		return cmdline.Usagef(c, "--expire is %s, must not be negative", c.Duration("expire"))
	}
	spec.Grace, spec.AtMostOnce = task.Duration(c.Duration("grace")), c.Bool("at-most-once")
	if grace := c.Duration("grace"); grace < 0 || grace > task.MaxGrace {
		return cmdline.Usagef(c, "--grace is %s, must be from 0 to %s", grace, task.MaxGrace)
	}
	spec.Retries = c.Int("retries")
	if spec.AtMostOnce && spec.Retries > 0 {
		return cmdline.Usagef(c, "what runs --at-most-once has no --retries")
	}
	if spec.Retries < 0 || spec.Retries > task.MaxRetries {
		return cmdline.Usagef(c, "--retries is %d, must be from 0 to %d", spec.Retries, task.MaxRetries)
	}
	if spec.Retries == 0 {
		for _, name := range []string{"backoff", "retry-on", "fail-on"} {
			if c.IsSet(name) && os.Getenv("MW_SUBMIT_"+cmdline.EnvName(name)) == "" {
				return cmdline.Usagef(c, "--%s says how to try again, and there are no --retries", name)
			}
		}
		return nil
	}
	spec.RetryOn, spec.FailOn = readExitCodes(c, "retry-on"), readExitCodes(c, "fail-on")
	return readBackoff(c, &spec.Backoff)
}

// readExitCodes takes a list apart; the spec checks its parts.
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
	from, to, isRange := strings.Cut(text, "..")
	if !isRange {
		to = from
	}
	first, err1 := cmdline.ParseDuration(from)
	most, err2 := cmdline.ParseDuration(to)
	if err1 != nil || err2 != nil || first < time.Millisecond || most < first {
		return cmdline.Usagef(c, "--backoff: %q is neither a range like 1s..10m nor a time like 30s", text)
	}
	*b = task.Backoff{First: task.Duration(first), Most: task.Duration(most)}
	return nil
}

// hookFlags are the flags of "mw submit" about what follows the end of a task.
func hookFlags() []cli.Flag {
	const theme = "When it has ended"
	return []cli.Flag{
		&cli.StringFlag{Category: theme, Name: "on-failure", Usage: "then submit `CMD` if the task has failed for good; it finds MW_ENDED_ID, _NAME, _STATE, _EXIT and _ATTEMPTS"},
		&cli.StringFlag{Category: theme, Name: "on-success", Usage: "submit `CMD` if the task is done"},
	}
}

// readHooks puts into the spec what hookFlags say.
func readHooks(c *cli.Context, spec *task.Spec) error {
	for name, hook := range map[string]**task.Spec{"on-failure": &spec.OnFailure, "on-success": &spec.OnSuccess} {
		if !c.IsSet(name) {
			continue
		}
		*hook = &task.Spec{Shell: c.String(name)}
		spellOut(*hook)
		if err := (*hook).Validate(); err != nil {
			return cmdline.Usagef(c, "--%s: %v", name, err)
		}
	}
	return nil
}
