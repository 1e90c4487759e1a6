package submitcmd

import (
	"errors"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// dependencyConditions maps each dependency flag to the outcome that it requires of the dependency.
var dependencyConditions = []struct {
	flag string
	ends task.Ending
	each task.Each
}{
	{"after", task.IfDone, ""}, {"after-any", task.IfAny, ""}, {"after-failed", task.IfFailed, ""},
	{"each-from", task.IfDone, task.EachItem}, {"after-each", task.IfDone, task.EachElement},
}

func dependencyFlags() []cli.Flag {
	const category = "Dependencies"
	return []cli.Flag{
		&cli.StringSliceFlag{Category: category, Name: "after", Usage: "start after these `TASKS` have succeeded; give comma-separated IDs, key=K, or name=NAME for all tasks with that name; repeatable"},
		&cli.StringSliceFlag{Category: category, Name: "after-any", Usage: "start after these `TASKS` have finished, whatever their outcome"},
		&cli.StringSliceFlag{Category: category, Name: "after-failed", Usage: "start after these `TASKS` have failed; a cancelled task does not count as failed"},
		&cli.StringSliceFlag{Category: category, Name: "after-each", Usage: "start each element of an array after the element with the same number in the array `TASK` has succeeded"},
	}
}

// parseDependencies parses the flags of dependencyFlags. Only lists of IDs are split at commas,
// because a key or name may contain commas.
func parseDependencies(c *cli.Context) (all []ops.Dependency, err error) {
	for _, f := range dependencyConditions {
		for _, text := range c.StringSlice(f.flag) {
			e := ops.Dependency{Source: "--" + f.flag, After: task.After{If: f.ends, Each: f.each}}
			switch kind, value, _ := strings.Cut(text, "="); {
			case value != "" && kind == "key":
				e.Key = value
			case value != "" && kind == "name":
				e.Name = value
			}
			if e.Key+e.Name != "" {
				all = append(all, e)
				continue
			}
			for _, id := range strings.Split(text, ",") {
				if e.Task, err = task.ParseID(strings.TrimSpace(id)); err != nil {
					return nil, cmdline.Usagef(c, "%s: invalid task %q: want 42, task-0000000042, key=K or name=NAME", e.Source, id)
				}
				all = append(all, e)
			}
		}
	}
	return all, nil
}

// resolveDependencies resolves the dependency flags to task IDs and stores them in spec.
func resolveDependencies(c *cli.Context, client ops.Queue, spec *task.Spec) error {
	all, err := parseDependencies(c)
	if err != nil || len(all) == 0 {
		return err
	}
	spec.After, err = client.ResolveDependencies(c.Context, all)
	if _, invalid := errors.AsType[ops.InvalidError](err); invalid {
		return cmdline.Usagef(c, "%v", err)
	}
	return err
}
