package taskcmd

import (
	"context"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// HoldCommand returns the "mw hold" command.
func HoldCommand() *cli.Command {
	sel := selector{
		states:        []string{submit.StateWaiting, submit.StateAssigned, submit.StateRunning},
		defaultStates: []string{submit.StateWaiting}, prompt: "Hold them",
	}
	return &cli.Command{
		Name:      "hold",
		Usage:     "prevent tasks from starting until they are released",
		UsageText: "mw hold [flags] ID…\n   mw hold --state STATE | --name NAME | --queue NAME | --all",
		Description: `A held task is not assigned to a worker until you run "mw release". A running
command is not stopped, but the hold applies to any later attempt. Filters match
only waiting tasks, unless you pass --state.

Each ID is printed once its task is held. The exit code is 1 if a task had
already finished.

To hold a task from the start, use "mw submit --hold". To stop a whole queue,
use "mw queue pause".

Examples:
   mw hold 42
   mw hold --name conv
   mw ps --state held`,
		Flags: append(sel.flags(), cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			return sel.run(c, nil, func(client ops.Queue, selected selection) error {
				held, err := control(c, client, ops.Hold, selected.Targets)
				if len(held) == 0 || c.Context.Err() != nil {
					return err
				}
				workers, listed := client.Workers(c.Context)
				if listed != nil {
					return err // Ignore the failed worker listing, which only serves the notices below.
				}
				slices.Sort(held)
				for _, w := range workers {
					for _, id := range w.Tasks {
						of, _, _ := strings.Cut(string(id), ".") // an element belongs to its array
						if _, found := slices.BinarySearch(held, task.ID(of)); found {
							console.Notef("%s is already assigned to %s and will continue there", id, w.Instance)
						}
					}
				}
				return err
			})
		},
	}
}

// ReleaseCommand returns the "mw release" command.
func ReleaseCommand() *cli.Command {
	sel := selector{
		states:        []string{submit.StateHeld, submit.StateAssigned, submit.StateRunning},
		defaultStates: []string{submit.StateHeld}, prompt: "Release them",
	}
	return &cli.Command{
		Name:      "release",
		Usage:     "allow held tasks to start",
		UsageText: "mw release [flags] ID…\n   mw release --state STATE | --name NAME | --queue NAME | --all",
		Description: `Undoes "mw hold" and "mw submit --hold". The task returns to its position in the
queue, as if it had never been held. Filters match only held tasks, unless you
pass --state.

For a workflow, only the workflow's own hold ends. A step with "hold: true" is
an approval gate, which opens only if you name it as ID/STEP or by its own ID.
Filters never open a gate.

Each ID is printed once its task is released. The exit code is 1 if a task had
already finished, if a workflow is not held but has held steps, or if the
filters match only gates.

Examples:
   mw release 42
   mw release 42/deploy
   mw release --all`,
		Flags: append(sel.flags(), cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			return sel.run(c, nil, func(client ops.Queue, selected selection) error {
				released, err := control(c, client, ops.Release, selected.Targets)
				if !selected.Matched || c.IsSet("name") { // No other filter matches a workflow.
					noteHeldSteps(c.Context, client, released)
				}
				return err
			})
		},
	}
}

// maxHeldNotes limits the held steps of one workflow that "mw release" names.
const maxHeldNotes = 10

// noteHeldSteps names the steps that are still held after the release of their workflow.
func noteHeldSteps(ctx context.Context, client ops.Queue, released []task.ID) {
	tasks, _ := client.Lookup(ctx, released) // The release has succeeded, so errors only omit notes.
	for _, t := range tasks {
		if t.Spec.Workflow == nil {
			continue
		}
		steps, _ := client.Steps(ctx, t.ID)
		steps = slices.DeleteFunc(steps, func(s ops.Step) bool { return s.Task.State != submit.StateHeld })
		for _, s := range steps[:min(len(steps), maxHeldNotes)] {
			console.Notef(`%s stays held until "mw release %s/%[1]s"`, s.Name, t.ID.Short())
		}
	}
}
