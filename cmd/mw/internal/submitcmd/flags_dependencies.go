package submitcmd

import (
	"errors"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// afterEndings has the flags of "mw submit" that name earlier tasks, and how those have to end.
var afterEndings = []struct {
	flag string
	ends task.Ending
}{{"after", task.IfDone}, {"after-any", task.IfAny}, {"after-failed", task.IfFailed}}

func afterFlags() []cli.Flag {
	const theme = "After other tasks"
	return []cli.Flag{
		&cli.StringSliceFlag{Category: theme, Name: "after", Usage: "start when these `TASKS` are done: IDs with commas between them, key=K, or name=NAME for all of that name; repeatable"},
		&cli.StringSliceFlag{Category: theme, Name: "after-any", Usage: "start when these `TASKS` have ended, however"},
		&cli.StringSliceFlag{Category: theme, Name: "after-failed", Usage: "start when these `TASKS` have failed, which does not mean cancelled"},
	}
}

// parseAfter reads afterFlags. A key or a name may have commas.
func parseAfter(c *cli.Context) (all []ops.Dependency, err error) {
	for _, f := range afterEndings {
		for _, text := range c.StringSlice(f.flag) {
			e := ops.Dependency{Source: "--" + f.flag, After: task.After{If: f.ends}}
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
					return nil, cmdline.Usagef(c, "%s: %q is no task: want 42, task-0000000042, key=K or name=NAME", e.Source, id)
				}
				all = append(all, e)
			}
		}
	}
	return all, nil
}

// readAfter puts into the spec the tasks that afterFlags name now.
func readAfter(c *cli.Context, client ops.Queue, spec *task.Spec) error {
	all, err := parseAfter(c)
	if err != nil || len(all) == 0 {
		return err
	}
	spec.After, err = client.ResolveDependencies(c.Context, all)
	if _, invalid := errors.AsType[ops.InvalidError](err); invalid {
		return cmdline.Usagef(c, "%v", err)
	}
	return err
}
