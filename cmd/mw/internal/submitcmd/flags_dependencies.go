package submitcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/submit"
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

// earlier is a task that one of afterFlags names by its ID, or those with a key or a name.
type earlier struct {
	task.After
	flag, key, name string
}

// parseAfter reads afterFlags. A key or a name may have commas.
func parseAfter(c *cli.Context) (all []earlier, err error) {
	for _, f := range afterEndings {
		for _, text := range c.StringSlice(f.flag) {
			e := earlier{flag: "--" + f.flag, After: task.After{If: f.ends}}
			switch kind, value, _ := strings.Cut(text, "="); {
			case value != "" && kind == "key":
				e.key = value
			case value != "" && kind == "name":
				e.name = value
			}
			if e.key+e.name != "" {
				all = append(all, e)
				continue
			}
			for _, id := range strings.Split(text, ",") {
				if e.Task, err = task.ParseID(strings.TrimSpace(id)); err != nil {
					return nil, cmdline.Usagef(c, "%s: %q is no task: want 42, task-0000000042, key=K or name=NAME", e.flag, id)
				}
				all = append(all, e)
			}
		}
	}
	return all, nil
}

// readAfter puts into the spec the tasks that afterFlags name now.
func readAfter(c *cli.Context, client *submit.Client, spec *task.Spec) error {
	all, err := parseAfter(c)
	if err != nil || len(all) == 0 {
		return err
	}
	var ids []task.ID // that were typed
	for _, e := range all {
		named := []task.ID{e.Task}
		switch {
		case e.key != "":
			named[0], err = client.TaskWithKey(c.Context, e.key)
		case e.name != "":
			named, err = tasksCalled(c.Context, client, e.name)
		default:
			ids = append(ids, e.Task)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", e.flag, err)
		}
		for _, id := range named {
			spec.After = append(spec.After, task.After{Task: id, If: e.If})
		}
	}
	slices.SortFunc(spec.After, func(a, b task.After) int {
		if order := task.CompareIDs(a.Task, b.Task); order != 0 {
			return order
		}
		return strings.Compare(string(a.If), string(b.If))
	})
	spec.After = slices.Compact(spec.After)
	if n := len(spec.After); n > task.MaxAfter {
		return cmdline.Usagef(c, "the task would come after %d others, at most %d", n, task.MaxAfter)
	}
	return checkEarlier(c, client, ids)
}

// tasksCalled returns all tasks of a name. One that was submitted again does not count: the new
// one has its name.
func tasksCalled(ctx context.Context, client *submit.Client, name string) (ids []task.ID, err error) {
	for t, err := range client.All(ctx, submit.Query{Name: name, NoControl: true, Brief: true}) {
		if err != nil {
			return nil, err
		}
		if !t.Retried() {
			ids = append(ids, t.ID)
		}
	}
	if len(ids) == 0 {
		return nil, fmt.Errorf("no task is called %q", name)
	}
	return ids, nil
}

// checkEarlier refuses tasks that are not there, and requests to the master.
func checkEarlier(c *cli.Context, client *submit.Client, ids []task.ID) error {
	tasks, err := client.Specs(c.Context, ids)
	if err != nil {
		return err
	}
	there := make(map[task.ID]bool)
	for _, t := range tasks {
		there[t.ID] = true
		if t.Spec.Control != "" {
			return cmdline.Usagef(c, "%s is a request to %s %s, and no task can come after it", t.ID, t.Spec.Control, t.Spec.Task)
		}
	}
	for _, id := range ids {
		if !there[id] {
			return fmt.Errorf("submit: %s: %w", id, submit.ErrNoTask)
		}
	}
	return nil
}
