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
			if named, err := forElements(c, func(_ *submit.Client, e chosenElements) error { return e.cancel(c) }); named {
				return err
			}
			chosen, client, err := sel.open(c)
			if err != nil {
				return err
			}
			defer client.Close()
			_, err = askMaster(c, client, chosen, "cancel", client.CancelMany)
			return err
		},
	}
}

// askMaster asks the master to do something about each of the chosen tasks, and returns those
// about which it was done. verb is for people.
func askMaster(
	c *cli.Context, client *submit.Client, chosen selection, verb string,
	ask func(context.Context, []task.ID, func(task.ID, error)) error,
) (done []task.ID, err error) {
	waiting, stop := context.WithCancel(c.Context)
	defer stop()
	go func() { // ends with waiting
		if interrupt.Sleep(waiting, foreground.HintDelay) {
			foreground.HintNoMaster(waiting, client, "the "+verb+" waits until one does (mw master)")
		}
	}()
	ids := chosen.ids
	a := answers{c: c, matched: chosen.matched, several: len(ids) > 1}
	if !chosen.matched {
		ids = unendedOf(c.Context, client, ids, a.take)
	}
	if a.failed != nil {
		return nil, a.failed
	}
	err = ask(c.Context, ids, a.take)
	switch {
	case errors.Is(err, coordinator.ErrUnknownOutcome):
		return a.done, cmdline.WithHint(err, `"mw ps" shows for which tasks it was done; it does no harm to %s the rest again`, verb)
	case err != nil:
		return a.done, err
	case a.failed != nil && c.Context.Err() != nil:
		console.Notef("the %s goes on without this command", verb)
	}
	return a.done, cmp.Or(a.failed, cmdline.Exit(a.code))
}

// answers says what became of each task.
type answers struct {
	c       *cli.Context
	matched bool // a filter chose the tasks, not a person
	several bool

	done   []task.ID
	code   int
	failed error // of the only task, or that we were interrupted
}

func (a *answers) take(id task.ID, err error) {
	switch {
	case err == nil:
		a.done = append(a.done, id)
		fmt.Fprintln(a.c.App.Writer, id)
	case errors.Is(err, submit.ErrFinal) && a.matched: // it was faster
	case errors.Is(err, submit.ErrFinal):
		console.Notef("%s has ended already", id)
		a.code = max(a.code, 1)
	case a.several && a.c.Context.Err() == nil: // the others have their turn all the same
		console.Notef("%s", cmdline.ErrorText(err))
		a.code = max(a.code, cmdline.ExitCode(err))
	case a.failed == nil:
		a.failed = err
	}
}

// unendedOf returns the tasks that have not ended, and answers for the others at once:
// without a master, nobody else would.
func unendedOf(ctx context.Context, client *submit.Client, ids []task.ID, answered func(task.ID, error)) (left []task.ID) {
	for _, id := range ids {
		switch _, err := client.Handle(id).Result(ctx); {
		case errors.Is(err, submit.ErrNotEnded):
			left = append(left, id)
		case err == nil:
			answered(id, submit.ErrFinal)
		default:
			answered(id, err)
		}
	}
	return left
}
