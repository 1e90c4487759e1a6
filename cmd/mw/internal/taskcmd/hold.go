package taskcmd

import (
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/urfave/cli/v2"
)

func HoldCommand() *cli.Command {
	sel := selector{
		states: []string{submit.StateWaiting, submit.StateAssigned, submit.StateRunning},
		unless: []string{submit.StateWaiting}, ask: "Hold them",
	}
	return &cli.Command{
		Name:      "hold",
		Usage:     "keep tasks from starting until they are released",
		UsageText: "mw hold [flags] ID…\n   mw hold --state STATE | --name NAME | --queue NAME | --all",
		Description: `A held task is given to no worker before "mw release". A command that runs is
not stopped; should it have to run again, the task is held then. Filters find
tasks that wait, unless --state says otherwise.

Prints each ID once the task is held. Exits 1 if a task had ended already.
"mw submit --hold" submits a task that is held from the start, "mw queue pause"
stops a whole queue.

Examples:
   mw hold 42
   mw hold --name conv
   mw ps --state held`,
		Flags: append(sel.flags(), cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			return sel.run(c, nil, func(client ops.Queue, chosen selection) error {
				held, err := control(c, client, ops.Hold, chosen.Targets)
				if len(held) == 0 || c.Context.Err() != nil {
					return err
				}
				workers, listed := client.Workers(c.Context)
				if listed != nil {
					return err // the tasks are held all the same
				}
				slices.Sort(held)
				for _, w := range workers {
					for _, id := range w.Tasks {
						if _, found := slices.BinarySearch(held, id); found {
							console.Notef("%s is with %s already, and goes on there", id, w.Instance)
						}
					}
				}
				return err
			})
		},
	}
}

func ReleaseCommand() *cli.Command {
	sel := selector{
		states: []string{submit.StateHeld, submit.StateAssigned, submit.StateRunning},
		unless: []string{submit.StateHeld}, ask: "Release them",
	}
	return &cli.Command{
		Name:      "release",
		Usage:     "let held tasks start",
		UsageText: "mw release [flags] ID…\n   mw release --state STATE | --name NAME | --queue NAME | --all",
		Description: `Undoes "mw hold" and "mw submit --hold". The task has its place in the queue by
its age, as if it had never been held. Filters find tasks that are held, unless
--state says otherwise.

Prints each ID once the task is released. Exits 1 if a task had ended already.

Examples:
   mw release 42
   mw release --all`,
		Flags: append(sel.flags(), cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			return sel.run(c, nil, func(client ops.Queue, chosen selection) error {
				_, err := control(c, client, ops.Release, chosen.Targets)
				return err
			})
		},
	}
}
