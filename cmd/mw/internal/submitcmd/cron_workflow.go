package submitcmd

import (
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// scheduledWorkflow reads the workflow of "mw cron add --file".
func scheduledWorkflow(c *cli.Context, withClient connector) (task.Spec, error) {
	if err := checkFlagsWithFile(c, "file", "param", "zone", "overlap", "missed", "jitter"); err != nil {
		return task.Spec{}, err
	}
	w, err := readWorkflow(c)
	if err != nil {
		return task.Spec{}, err
	}
	i := slices.IndexFunc(w.tasks, func(t fileTask) bool { return hasDependencies(t.Values) })
	switch {
	case w.spec.Key != "":
		return task.Spec{}, cmdline.Usagef(c, "%s: a recurring workflow cannot have key or unique; to prevent concurrent runs, use --overlap", w.name)
	case i >= 0:
		return task.Spec{}, cmdline.Usagef(c, "%s: %s: a step of a recurring workflow can depend only on other steps", w.name, w.tasks[i].Name)
	}
	w.spec.Name, w.spec.Workflow.Inserted = "", w.params.Inserted()
	if slices.ContainsFunc(w.tasks, func(t fileTask) bool { return scratchFlag(t.flags) != "" }) {
		err = withClient(c, func(client ops.Queue) error { return w.uploadInputs(c, client) })
	}
	return w.spec, err
}
