package submitcmd

import (
	"errors"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// parseDependencies parses the dependency flags. Only lists of IDs are split at commas,
// because a key or name may contain commas.
func parseDependencies(c *cli.Context) (all []ops.Dependency, err error) {
	for _, f := range option.DependencyOptions() {
		for _, text := range c.StringSlice(f.Name) {
			e := ops.Dependency{Source: "--" + f.Name, After: f.After}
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
