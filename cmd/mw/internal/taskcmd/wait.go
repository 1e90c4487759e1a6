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
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task/array"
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
			if named, err := forElements(c, func(_ *submit.Client, e chosenElements) error { return e.wait(ctx, c) }); named {
				return err
			}
			chosen, client, err := sel.open(c)
			if err != nil {
				return err
			}
			defer client.Close()
			ids := chosen.ids
			if chosen.matched {
				slices.Reverse(ids) // the oldest end first
			}
			waiting, stop := context.WithCancel(ctx)
			defer stop()
			go foreground.HintPendingReason(waiting, client, ids...) // ends with waiting
			handles := make([]*submit.Handle, len(ids))
			for i, id := range ids {
				handles[i] = client.Handle(id)
			}
			left := foreground.NewWaitProgress(client, ids)
			defer left.Show(waiting)()
			return waitAll(ctx, c, handles, left, chosen.matched || len(ids) > 1)
		},
	}
}

// maxWaits is how many tasks are waited for at a time: of more, the later ones' turn comes as
// others end.
const maxWaits = 10_000

// waitAll prints each result as it comes and ends with the exit code of the only task, or that
// of several.
func waitAll(ctx context.Context, c *cli.Context, handles []*submit.Handle, left *foreground.WaitProgress, several bool) error {
	var (
		g      errgroup.Group
		mu     sync.Mutex // protects the codes and what is printed
		code   int
		failed int // the code of a wait that failed, of several
	)
	g.SetLimit(maxWaits)
	out := console.AboveStatusLine(c.App.Writer)
	for _, h := range handles {
		g.Go(func() error {
			r, err := h.Wait(ctx)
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

// errAllEnded ends the following of an array of which only some elements are waited for.
var errAllEnded = errors.New("all that were waited for have ended")

// wait prints the number and the final state of each of the elements as soon as it has ended.
func (e chosenElements) wait(ctx context.Context, c *cli.Context) error {
	wanted := make([]bool, e.Spec.Array.Count) // by position: there may be ten million
	for _, r := range e.some {
		for position := r.First; position <= r.Last; position++ {
			wanted[position] = true
		}
	}
	var mu sync.Mutex // protects t
	t := console.Progress{All: foreground.CountElements(e.some)}
	hide := console.ShowProgress(ctx, func(context.Context) (console.Progress, error) {
		mu.Lock()
		defer mu.Unlock()
		return t, nil
	})
	defer hide()
	_, err := e.Follow(ctx, func(progress *array.Progress, some []array.Range) error {
		mu.Lock()
		defer mu.Unlock()
		out := bufio.NewWriter(console.AboveStatusLine(c.App.Writer))
		for _, r := range some {
			for position := r.First; position <= r.Last; position++ {
				if !wanted[position] {
					continue
				}
				wanted[position] = false
				l := progress.At(position)
				switch {
				case l == array.Done:
					t.Done++
				case l.Failure():
					t.Failed++
				default:
					t.Other++
				}
				fmt.Fprintf(out, "%s  %s\n", e.name(array.Range{First: position, Last: position}), l.Status())
			}
		}
		if err := out.Flush(); err != nil || t.Ended() < t.All {
			return err
		}
		return errAllEnded
	})
	if f, ok := errors.AsType[*cmdline.Failure](context.Cause(ctx)); ok && err != nil && !errors.Is(err, errAllEnded) {
		return f
	}
	if err != nil && !errors.Is(err, errAllEnded) {
		return err
	}
	if t.Done < t.All {
		return cmdline.Exit(1)
	}
	return nil
}
