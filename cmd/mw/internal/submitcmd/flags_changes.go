package submitcmd

import (
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// ChangeFlags returns the flags with which "mw retry" and "mw resume" change a task's resources.
func ChangeFlags() []cli.Flag {
	const category = "New values"
	return []cli.Flag{
		&cli.DurationFlag{Category: category, Name: "timeout", Usage: "stop an attempt that runs longer than `D`; 0 removes the limit", DefaultText: "unchanged"},
		&cli.IntFlag{Category: category, Name: "cpus", Usage: "reserve `N` of the worker's slots", DefaultText: "unchanged"},
		&cli.StringFlag{Category: category, Name: "mem", Usage: "reserve `SIZE` of the worker's memory, such as 8G"},
		&cli.StringFlag{Category: category, Name: "gpus", Usage: "reserve `N` of the worker's GPUs, or a share of one GPU such as 0.5", DefaultText: "unchanged"},
		&cli.StringSliceFlag{Category: category, Name: "need", Usage: "reserve `NAME=N` units of a resource or limit; repeatable"},
		&cli.StringSliceFlag{Category: category, Name: "on", Usage: "run only on workers with the label `K=V`; repeatable"},
	}
}

// ReadChanges parses the flags of [ChangeFlags].
func ReadChanges(c *cli.Context) (changes retries.Changes, err error) {
	spec, err := parseOptions(c, "cpus", "mem", "gpus", "need", "on")
	if err != nil {
		return changes, err
	}
	changes = retries.Changes{Needs: task.Amounts{}, On: spec.On}
	if c.IsSet("gpus") {
		changes.Needs[task.GPUs] = 0 // The parser omits a value of 0.
	}
	for name, n := range spec.Needs {
		changes.Needs[name] = n
	}
	if c.IsSet("timeout") {
		changes.Timeout = new(task.Duration(c.Duration("timeout")))
	}
	if err := changes.Validate(); err != nil {
		return changes, cmdline.Usagef(c, "%v", err)
	}
	return changes, nil
}
