package taskcmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// unfinishedStates lists the states in which a task can be cancelled.
var unfinishedStates = []string{submit.StateWaiting, submit.StateAssigned, submit.StateRunning, submit.StateCancelling, submit.StateHeld}

// CancelCommand returns the "mw cancel" command.
func CancelCommand() *cli.Command {
	sel := selector{states: unfinishedStates, defaultStates: unfinishedStates, prompt: "Cancel them"}
	return &cli.Command{
		Name:      "cancel",
		Usage:     "cancel waiting or running tasks",
		UsageText: "mw cancel [flags] ID…\n   mw cancel --state STATE | --name NAME | --queue NAME | --all",
		Description: `A waiting task is cancelled without being started. A running command receives
SIGTERM, then SIGKILL after the grace period (the task's --grace, or else the
worker's). The task is in the state "cancelling" until the command has exited.

Each ID is printed once its task is cancelled. If no master is active, the
request stays queued until one is, even if you interrupt mw cancel. The exit
code is 1 if a task had already finished. If a task was resumed, its ID cancels
the task that continues it.

With --tree, the descendants are cancelled too: the tasks that the task has
submitted, their children, and so on. That includes the tasks that they submit
while they are stopping. The command returns when all of them have finished. It
is no error if the task itself had already finished, unless a retry of it is
still unfinished.

A task on a disconnected worker is cancelled when the worker returns, exceeds
the task's tolerance, or is declared dead with "mw workers dead".

Examples:
   mw cancel 42
   mw cancel --tree 42
   mw cancel --state waiting --name conv`,
		Flags: slices.Concat([]cli.Flag{
			&cli.BoolFlag{Name: "tree", Usage: "also cancel the tasks' descendants"},
		}, sel.flags(), cmdline.ServiceFlags()),
		Action: func(c *cli.Context) error {
			if c.Bool("tree") {
				if slices.ContainsFunc(c.Args().Slice(), namesElements) {
					return cmdline.Usagef(c, "--tree does not accept array elements; give the array's ID")
				}
				return sel.run(c, nil, func(client ops.Queue, selected selection) error { return cancelTrees(c, client, selected.Targets) })
			}
			return sel.run(c, func(e elementSelection) error { return e.cancel(c) }, func(client ops.Queue, selected selection) error {
				cancelled, err := control(c, client, ops.Cancel, selected.Targets)
				warnAboutCleanups(c.Context, client, cancelled)
				return err
			})
		},
	}
}

// cancelTrees implements "mw cancel --tree".
func cancelTrees(c *cli.Context, client ops.Queue, targets ops.Targets) error {
	done, err := request(c, client, ops.Cancel, targets, func(report func(task.ID, error)) error {
		if err := client.CancelTrees(c.Context, ops.Trees{Roots: targets.IDs, Matched: targets.Matched}); err != nil {
			return err
		}
		for _, id := range targets.IDs {
			report(id, nil)
		}
		return nil
	})
	if errors.Is(err, ops.ErrUnconfirmed) {
		console.Notef("the cancel request stays queued and will still be processed")
	}
	if !targets.Matched {
		for _, id := range done {
			if rerun := unfinishedRerun(c.Context, client, id); rerun != "" {
				console.Notef("%s has already finished%s", id, rerun)
				err = cmp.Or(err, cmdline.Exit(1))
			}
		}
	}
	warnAboutCleanups(c.Context, client, done)
	return err
}

// control applies an action to the tasks. It prints and returns the IDs for which the action succeeded.
func control(c *cli.Context, client ops.Queue, action ops.Action, targets ops.Targets) (done []task.ID, err error) {
	return request(c, client, action, targets, func(report func(task.ID, error)) error {
		return client.Control(c.Context, action, targets, report)
	})
}

// request implements control for any function that sends a request to the master.
func request(c *cli.Context, client ops.Queue, action ops.Action, targets ops.Targets, send func(report func(task.ID, error)) error) (done []task.ID, err error) {
	waiting, stop := context.WithCancel(c.Context)
	defer stop()
	go func() { // Exits when control returns.
		if interrupt.Sleep(waiting, foreground.HintDelay) {
			foreground.HintNoMaster(waiting, client, "the "+string(action)+" request is queued until a master is started (mw master)")
		}
		if action == ops.Cancel {
			hintSlowCancel(waiting, client, targets.IDs)
		}
	}()
	code := 0
	out := bufio.NewWriter(c.App.Writer)
	// Fatal is the error that ends the command: an interruption, an unknown outcome, or the task's
	// error if only one task was selected.
	var fatal error
	leavesGates := false
	err = send(func(id task.ID, err error) {
		switch {
		case err == nil:
			done = append(done, id)
			fmt.Fprintln(out, id)
			if len(targets.IDs) <= confirmThreshold {
				out.Flush()
			}
		case action == ops.Remove && errors.Is(err, submit.ErrNotEnded):
			console.Notef("%s has not finished; cancel it first", id)
			code = max(code, 1)
		case errors.Is(err, submit.ErrHasDependents):
			console.Notef("%s was not removed, because an unfinished task depends on it", id)
			code = max(code, 1)
		case errors.Is(err, submit.ErrStarted):
			console.Notef("%s", cmdline.ErrorText(err))
			code = max(code, 1)
		case errors.Is(err, submit.ErrGate):
			console.Notef("%s", cmdline.ErrorText(err))
			leavesGates = true
		case errors.Is(err, submit.ErrFinal):
			console.Notef("%s has already finished%s", id, unfinishedRerun(c.Context, client, id))
			code = max(code, 1)
		case len(targets.IDs) > 1 && c.Context.Err() == nil && !cmdline.IsUnknown(err):
			code = max(code, noteFailure(err))
		case fatal == nil:
			fatal = err
		}
	})
	out.Flush()
	if leavesGates && (!targets.Matched || len(done) == 0) { // A filter that undoes "mw hold" also matches unrelated gates.
		code = max(code, 1)
	}
	switch {
	case err != nil:
		return done, err
	case errors.Is(fatal, ops.ErrUnconfirmed):
		console.Notef("the %s request stays queued and will still be processed", action)
	}
	return done, cmp.Or(fatal, cmdline.Exit(code))
}

// hintSlowCancel prints why a cancellation takes long. It returns when it has named a disconnected worker, or ctx is done.
func hintSlowCancel(ctx context.Context, client ops.Queue, ids []task.ID) {
	const stays = "the request is stored, and takes effect even if you interrupt this command"
	const stoppingHintDelay, maxPause = 8 * time.Second, 30 * time.Second
	for pause := time.Second; ctx.Err() == nil; pause = min(2*pause, maxPause) {
		workers, _ := ops.DisconnectedHolders(ctx, client, ids) // A hint is optional.
		for _, w := range workers {
			console.Notef(`waiting for worker %s, which is %s; if its machine is off, run "mw workers dead %[1]s"`, w.Instance, w.Reason)
		}
		if len(workers) > 0 {
			console.Notef(stays)
			return
		}
		if interrupt.Sleep(ctx, pause) && pause == stoppingHintDelay {
			if leads, _ := client.Leads(ctx); leads {
				console.Notef("waiting for the commands to stop; %s", stays)
			}
		}
	}
}

// unfinishedRerun names the unfinished retry of a finished task, array or workflow, after a semicolon, or returns "".
func unfinishedRerun(ctx context.Context, client ops.Queue, id task.ID) string {
	o, err := client.Outcome(ctx, id)
	if err != nil || o.Decider == id {
		return ""
	}
	if _, err := client.Result(ctx, ops.Ref{ID: o.Decider}); !errors.Is(err, submit.ErrNotEnded) {
		return ""
	}
	return fmt.Sprintf("; it runs again as %s, which is unchanged", o.Decider)
}

// warnAboutCleanups prints a warning for each cancelled workflow whose finally step has failed, and the
// workflow's own warnings.
func warnAboutCleanups(ctx context.Context, client ops.Queue, cancelled []task.ID) {
	const maxTasks = 1000 // Reading every task would slow down a larger cancellation.
	if len(cancelled) == 0 || len(cancelled) > maxTasks {
		return
	}
	tasks, _ := client.Lookup(ctx, cancelled) // The cancellation is recorded, so a failed read is not an error.
	for _, t := range tasks {
		if t.State != string(task.StatusFailed) && t.Spec.Workflow == nil {
			continue
		}
		r, _ := client.Result(ctx, ops.Ref{ID: t.ID})
		if workflow.FailedAfterCancel(r.Last) {
			console.Notef("warning: %s ended as failed: %s", t.ID, r.Last.Error)
		}
		if t.Spec.Workflow != nil {
			foreground.NoteWarnings(string(t.ID), r.Last)
		}
	}
}
