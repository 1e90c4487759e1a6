package taskcmd

import (
	"bufio"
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

func WaitCommand() *cli.Command {
	sel := selector{unless: slices.DeleteFunc(slices.Clone(view.States), func(state string) bool { return state == submit.StateRetried })}
	return &cli.Command{
		Name:      "wait",
		Usage:     "wait until tasks have ended",
		UsageText: "mw wait [flags] ID…\n   mw wait [--timeout D] --state STATE | --name NAME | --queue NAME | --all",
		Description: `Prints the ID and final state of each task as soon as it has ended.

With one ID, exits with the task's code, as "mw submit" does. With several, or a
filter, exits 0 if all are done, 1 if any is not, and 125 if there is no such
task; the others are waited for all the same. 124: --timeout passed. Ctrl-C ends
only the waiting. A filter takes what matches at the start, but for tasks that
were submitted again (--state retried).

A terminal shows how many are done, have failed and run, and how long it takes.
Each element of an array counts.

Examples:
   mw wait 42
   mw wait 42.1-100        of an array these elements
   mw wait --name sweep --timeout 1h`,
		Flags: slices.Concat([]cli.Flag{
			&cli.DurationFlag{Name: "timeout", Usage: "give up after `D`", DefaultText: "none"},
		}, sel.flags(), cmdline.ServiceFlags()),
		Action: func(c *cli.Context) error {
			if d := c.Duration("timeout"); d < 0 {
				return cmdline.Usagef(c, "--timeout is %s, must not be negative", d)
			}
			ctx := c.Context
			if d := c.Duration("timeout"); d > 0 {
				timeout := &cmdline.Failure{Err: fmt.Errorf("not ended after %s", d), Code: cmdline.ExitTimedOut}
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeoutCause(ctx, d, timeout)
				defer cancel()
			}
			return sel.run(c, func(e chosenElements) error { return e.wait(ctx, c) }, func(client ops.Queue, chosen selection) error {
				ids := chosen.IDs
				if chosen.Matched {
					slices.Reverse(ids) // the oldest end first
				}
				waiting, stop := context.WithCancel(ctx)
				defer stop()
				go foreground.HintPendingReason(waiting, client, ids...) // ends with waiting
				left := foreground.NewWaitProgress(client, ids)
				defer left.Show(waiting)()
				return waitAll(ctx, c, client, ids, left, chosen.Matched || len(ids) > 1)
			})
		},
	}
}

// maxWaits is how many tasks are waited for at a time: of more, the later ones' turn comes as
// others end.
const maxWaits = 10_000

// waitAll prints each result as it comes and ends with the exit code of the only task, or that
// of several.
func waitAll(ctx context.Context, c *cli.Context, client ops.Queue, ids []task.ID, left *foreground.WaitProgress, several bool) error {
	var (
		g      errgroup.Group
		mu     sync.Mutex // protects the codes and what is printed
		code   int
		failed int // the code of a wait that failed, of several
	)
	g.SetLimit(maxWaits)
	out := console.AboveStatusLine(c.App.Writer)
	for _, id := range ids {
		g.Go(func() error {
			r, err := client.Wait(ctx, ops.Ref{ID: id})
			mu.Lock()
			defer mu.Unlock()
			if err != nil && ctx.Err() == nil && several { // said now: the others may take hours
				console.Notef("%s", cmdline.ErrorText(err))
				failed = cmdline.ExitCode(err)
				return nil
			}
			if err != nil {
				return err
			}
			if text := r.Explain(); text != "" && !several { // of several the line says enough
				console.Notef("%s", text)
			}
			if mine := r.ExitCode(); mine != 0 {
				code = mine
			}
			left.End(r)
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

// wait prints the number and the final state of each of the elements as soon as it has ended.
func (e chosenElements) wait(ctx context.Context, c *cli.Context) error {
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
