package taskcmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
	"golang.org/x/sync/errgroup"
)

// WaitCommand returns the "mw wait" command.
func WaitCommand() *cli.Command {
	sel := selector{needsName: true, defaultStates: slices.DeleteFunc(slices.Clone(view.States), func(state string) bool { return state == submit.StateRetried })}
	return &cli.Command{
		Name:      "wait",
		Usage:     "wait for tasks to finish",
		UsageText: "mw wait [flags] ID…\n   mw wait [--timeout D] --state STATE | --name NAME | --queue NAME | --all",
		Description: `Prints the ID and final state of each task as soon as the task finishes.

With one ID, the exit code is the task's, as with "mw submit". With several IDs,
array elements or a filter, the exit code is 0 if all succeed and 1 otherwise.
If a task does not exist, mw wait still waits for the others and then exits 125.
If --timeout is reached, it exits 124. Ctrl-C stops waiting but cancels nothing.

A filter is evaluated once, at the start. It excludes tasks that have been
retried, unless you pass --state retried. If no task has the --name or the
--handler, the exit code is 125. A filter or key=K counts retries ("mw retry"):
an array succeeds if each element has succeeded in some run. An ID stands for
one run, unless you pass --with-retries. A success is final: to wait for a later
run of a successful workflow, pass that run's ID.

On a terminal, a progress bar shows the numbers of done, failed and running
tasks, and the estimated time left. Each array element counts as one task.

Examples:
   mw wait 42
   mw wait 42.1-100        wait for these elements of a job array
   mw wait --name sweep --timeout 1h`,
		Flags: slices.Concat([]cli.Flag{
			&cli.DurationFlag{Name: "timeout", Usage: "stop waiting after `D`", DefaultText: "none"},
			withRetriesFlag(),
		}, sel.flags(), cmdline.ServiceFlags()),
		Action: func(c *cli.Context) error {
			if err := cmdline.NotNegative(c, "timeout"); err != nil {
				return err
			}
			ctx := c.Context
			if d := c.Duration("timeout"); d > 0 {
				timeout := &cmdline.Failure{Err: fmt.Errorf("not finished after %s", d), Code: cmdline.ExitTimedOut}
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeoutCause(ctx, d, timeout)
				defer cancel()
			}
			return sel.run(c, func(e elementSelection) error { return e.wait(ctx, c) }, func(client ops.Queue, selected selection) error {
				ids := selected.IDs
				if selected.Matched {
					slices.Reverse(ids) // The oldest tasks usually finish first.
				}
				waiting, stop := context.WithCancel(ctx)
				defer stop()
				go foreground.HintPendingReason(waiting, client, ids...) // Exits when the wait is over.
				left := foreground.NewWaitProgress(client, ids)
				go left.HintStoreOutage(waiting) // Exits when the wait is over.
				defer left.Show(waiting)()
				return waitAll(ctx, c, client, ids, left, selected.Matched || len(ids) > 1)
			})
		},
	}
}

// maxWaits limits the number of tasks that are awaited concurrently. Further tasks are awaited as
// earlier tasks finish.
const maxWaits = 10_000

// waitAll prints each task's result as it arrives. For a single task, it returns that task's exit
// code. If the "several" parameter is true, it returns a combined exit code.
func waitAll(ctx context.Context, c *cli.Context, client ops.Queue, ids []task.ID, left *foreground.WaitProgress, several bool) error {
	var (
		g      errgroup.Group
		mu     sync.Mutex // protects the output and the variables below
		code   int
		failed int // exit code if mw failed to wait for a task
	)
	g.SetLimit(maxWaits)
	out := console.AboveStatusLine(c.App.Writer)
	for i, id := range ids {
		wait := client.Wait
		if countsRetries(c, i) {
			wait = client.WaitWithRetries
		}
		g.Go(func() error {
			r, err := wait(ctx, ops.Ref{ID: id})
			if err == nil && r.Status == task.StatusDone && c.Bool("with-retries") && !hasFilters(c) {
				_, _ = followLaterRuns(ctx, client, id) // Only its warning matters.
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil && ctx.Err() == nil && several { // Report immediately: the other tasks may take hours.
				failed = noteFailure(err)
				return nil
			}
			if err != nil {
				return err
			}
			// With several tasks, omit the explanation and print only each task's state.
			if text := r.Explain(); text != "" && !several {
				console.Notef("%s", text)
			}
			foreground.NoteWarnings(string(r.ID), r.Last)
			code = cmp.Or(r.ExitCode(), code)
			awaited := r
			awaited.ID = id // r may be the result of a retry
			left.End(awaited)
			_, err = fmt.Fprintf(out, "%s  %s\n", r.ID, console.Abbreviate(string(r.Status), 60))
			return err
		})
	}
	err := g.Wait()
	if f, ok := errors.AsType[*cmdline.Failure](context.Cause(ctx)); ok && err != nil {
		return f
	}
	if err != nil {
		return err
	}
	if failed != 0 {
		return cmdline.Exit(failed)
	}
	if code != 0 && several {
		code = 1
	}
	return cmdline.Exit(code)
}

// wait prints the name and final state of each selected element as soon as the element finishes.
func (e elementSelection) wait(ctx context.Context, c *cli.Context) error {
	var mu sync.Mutex // protects t
	t := console.Progress{All: ops.Count(e.Ranges)}
	hide := console.ShowProgress(ctx, func(context.Context) (console.Progress, error) {
		mu.Lock()
		defer mu.Unlock()
		return t, nil
	})
	defer hide()
	err := e.client.WaitElements(ctx, e.Selection, func(spans []ops.Span) error {
		mu.Lock()
		defer mu.Unlock()
		out := bufio.NewWriter(console.AboveStatusLine(c.App.Writer))
		for _, s := range spans {
			switch {
			case s.Status == task.StatusDone:
				t.Done += s.Len()
			case s.Status.IsFailure():
				t.Failed += s.Len()
			default:
				t.Other += s.Len()
			}
			for position := s.First; position <= s.Last; position++ {
				fmt.Fprintf(out, "%s  %s\n", e.ElementName(position), s.Status)
			}
		}
		return out.Flush()
	})
	if f, ok := errors.AsType[*cmdline.Failure](context.Cause(ctx)); ok && err != nil {
		return f
	}
	if err != nil {
		return err
	}
	if t.Done < t.All {
		return cmdline.Exit(1)
	}
	return nil
}
