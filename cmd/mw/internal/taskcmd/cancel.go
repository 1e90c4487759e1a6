package taskcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// unended are the states of tasks that can be cancelled.
var unended = []string{submit.StateWaiting, submit.StateAssigned, submit.StateRunning, submit.StateCancelling, submit.StateHeld}

func CancelCommand() *cli.Command {
	sel := selector{states: unended, unless: unended, ask: "Cancel them"}
	return &cli.Command{
		Name:      "cancel",
		Usage:     "cancel tasks, running or not",
		UsageText: "mw cancel [flags] ID…\n   mw cancel --state STATE | --name NAME | --queue NAME | --all",
		Description: `A waiting task will not start; a running command gets SIGTERM, then SIGKILL
after the --grace of the task or, if it has none, of its worker. Until it is
dead the task is cancelling.

Prints each ID once the task is cancelled. Without a master the request waits
for one, also if this command is interrupted. Exits 1 if a task had ended
already.

Examples:
   mw cancel 42
   mw cancel --state waiting --name conv`,
		Flags: append(sel.flags(), cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			return sel.run(c, func(e chosenElements) error { return e.cancel(c) }, func(client ops.Queue, chosen selection) error {
				_, err := control(c, client, ops.Cancel, chosen.Targets)
				return err
			})
		},
	}
}

// control applies an action to the tasks. It prints and returns the IDs for which the action succeeded.
func control(c *cli.Context, client ops.Queue, action ops.Action, targets ops.Targets) (done []task.ID, err error) {
	waiting, stop := context.WithCancel(c.Context)
	defer stop()
	go func() { // Ends with waiting.
		if interrupt.Sleep(waiting, foreground.HintDelay) {
			foreground.HintNoMaster(waiting, client, "the "+string(action)+" waits until one does (mw master)")
		}
	}()
	code := 0
	var fatal error // The error of the only task, or an interruption.
	err = client.Control(c.Context, action, targets, func(id task.ID, err error) {
		switch {
		case err == nil:
			done = append(done, id)
			fmt.Fprintln(c.App.Writer, id)
		case errors.Is(err, submit.ErrFinal):
			console.Notef("%s has ended already", id)
			code = max(code, 1)
		case len(targets.IDs) > 1 && c.Context.Err() == nil:
			console.Notef("%s", cmdline.ErrorText(err))
			code = max(code, cmdline.ExitCode(err))
		case fatal == nil:
			fatal = err
		}
	})
	switch {
	case errors.Is(err, coordinator.ErrUnknownOutcome):
		return done, cmdline.WithHint(err, `"mw ps" shows for which tasks it was done; it does no harm to %s the rest again`, action)
	case err != nil:
		return done, err
	case errors.Is(fatal, ops.ErrUnconfirmed):
		console.Notef("the %s goes on without this command", action)
	}
	return done, cmp.Or(fatal, cmdline.Exit(code))
}
