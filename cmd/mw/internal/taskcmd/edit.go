package taskcmd

import (
	"errors"
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/submitcmd"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// EditCommand returns the "mw edit" command.
func EditCommand() *cli.Command {
	states := []string{submit.StateWaiting, submit.StateHeld}
	sel := selector{states: states, defaultStates: states, needsName: true, prompt: "Edit them"}
	return &cli.Command{
		Name:      "edit",
		Usage:     "change the priority, start, queue or resources of waiting tasks",
		UsageText: "mw edit [flags] ID…\n   mw edit [flags] --state STATE | --name NAME | --queue NAME | --all",
		Description: `Changes waiting or held tasks, which keep their IDs. Each ID is printed once the
new values are in effect. The exit code is 1 if a task had already started or
finished. It is an error if --name, --handler or --label matches no waiting or
held task, or if no selected task has a name that --without gives.

With an ID and no other change, --timeout also extends the time limit of a
running command or array, up to the queue's maximum. Otherwise an array with
running elements accepts only a new priority. For a workflow, a start time
applies to the workflow, and other values apply to its waiting steps.

Examples:
   mw edit --priority 10 42
   mw edit --in 0 --mem 16G 42
   mw edit --queue gpu --to-queue default --without gpus`,
		Flags: slices.Concat(submitcmd.EditFlags(), sel.flags(), cmdline.ServiceFlags()),
		Action: func(c *cli.Context) error {
			e, err := submitcmd.ReadEdit(c)
			if err != nil {
				return err
			}
			return sel.run(c, nil, func(client ops.Queue, selected selection) error {
				if len(selected.IDs) == 0 && (c.IsSet("name") || c.IsSet("handler") || c.IsSet("label")) {
					return &cmdline.Failure{Err: errors.New("no waiting or held task matches, so nothing was changed"), Code: 1}
				}
				_, err := request(c, client, task.ControlEdit, selected.Targets, func(report func(task.ID, error)) error {
					return client.Edit(c.Context, selected.Targets, e, report)
				})
				return err
			})
		},
	}
}
