package taskcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/submitcmd"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// RetryCommand returns the "mw retry" command.
func RetryCommand() *cli.Command {
	bad := []string{string(task.StatusFailed), string(task.StatusTimedOut), string(task.StatusDead), string(task.StatusLost), string(task.StatusExpired), string(task.StatusSkipped)}
	ended := append([]string{string(task.StatusDone), string(task.StatusCancelled), submit.StateRetried}, bad...)
	sel := selector{needsName: true, states: ended, defaultStates: bad, prompt: "Retry them"}
	return &cli.Command{
		Name:      "retry",
		Usage:     "resubmit finished tasks",
		UsageText: "mw retry [flags] ID…\n   mw retry --state STATE | --name NAME | --queue NAME | --all",
		Description: `Resubmits the command as a new task and prints the new ID. The new task has the
same name, environment variables, working directory and timeout, but no
--key. The old task is unchanged, except that "mw ps" shows it as
"retried" instead of "failed". Without --state, filters match all finished tasks
except those in the states "done" and "cancelled".

If a dependency ("mw submit --after") has been retried, the new task depends on
that retry. To repair a failure and its consequences, use "mw resume" instead.
With a filter, an array is retried with only its unsuccessful elements.

The exit code is 1 if a task has not finished, if a filter matches a task that
would be skipped again, or if --unique, --overlap or an array's concurrency
limit excludes another run. A task can be retried for as long as it is in the
history (see --history in "mw help master").

A workflow is repeated with all of its steps; "mw resume" reruns only the rest.

Examples:
   mw retry 42
   mw wait $(mw retry 42)
   mw retry --state failed --name conv
   mw retry --state failed --handler shop.invoice`,
		Flags: slices.Concat(submitcmd.ChangeFlags(), sel.flags(), cmdline.ServiceFlags()),
		Action: func(c *cli.Context) error {
			changes, err := submitcmd.ReadChanges(c)
			if err != nil {
				return err
			}
			return sel.run(c, func(e elementSelection) error { return e.retry(c, changes) }, func(client ops.Queue, selected selection) error {
				selected.Changes = changes
				if selected.Matched {
					return retryMatched(c, client, selected.Targets)
				}
				return retryNamed(c, client, selected.Targets)
			})
		},
	}
}

// retryNamed retries the tasks that the arguments name, and prints the new IDs.
func retryNamed(c *cli.Context, client ops.Queue, targets ops.Targets) error {
	code, noted := 0, make(map[task.ID]bool) // Several steps can share one new run.
	err := client.Retry(c.Context, targets, func(r ops.Rerun, err error) error {
		r.As, err = foreground.ResolveInterrupted(c.Context, client, r.As, err)
		switch {
		case err == nil:
			if !noted[r.As.ID] {
				notePlan(r)
			}
			noted[r.As.ID] = true
			return foreground.Detach(c, r.As)
		case errors.Is(err, submit.ErrNotEnded):
			code = max(code, 1)
		case len(targets.IDs) > 1 && (errors.Is(err, submit.ErrNoTask) || errors.Is(err, submit.ErrNotAgain)):
			code = cmdline.ExitFailed
		case errors.Is(err, ops.ErrWouldSkip):
			return cmdline.WithHint(err, "retry the dependency first")
		default:
			return err
		}
		console.Notef("%s", cmdline.ErrorText(err))
		return nil
	})
	return cmp.Or(err, cmdline.Exit(code))
}

// retryMatched retries the tasks that the filters match, and prints the new IDs.
func retryMatched(c *cli.Context, client ops.Queue, targets ops.Targets) error {
	code, skipped := 0, 0
	err := client.Retry(c.Context, targets, func(r ops.Rerun, err error) error {
		switch {
		case err == nil:
			notePlan(r)
			fmt.Fprintln(c.App.Writer, r.As.ID)
		case errors.Is(err, ops.ErrWouldSkip):
			skipped++
		case c.Context.Err() != nil, cmdline.IsUnknown(err):
			return err
		case errors.Is(err, submit.ErrNotEnded):
			console.Notef("%s", cmdline.ErrorText(err))
			code = max(code, 1)
		default:
			console.Notef("%s", cmdline.ErrorText(err))
			code = cmdline.ExitFailed
		}
		return nil
	})
	if err == nil && skipped > 0 {
		console.Notef("%d not retried because their dependencies would cause them to be skipped again", skipped)
		code = max(code, 1)
	}
	return cmp.Or(err, cmdline.Exit(code))
}

// retry submits the selected elements as a new array, and prints its ID.
func (e elementSelection) retry(c *cli.Context, changes retries.Changes) error {
	as, err := e.client.RetryElements(c.Context, e.Selection, changes)
	switch retried, ok := errors.AsType[*ops.RetriedError](err); {
	case ok:
		hint := fmt.Sprintf("%s; elements given by number can be retried repeatedly", view.ResumeHint(retried.As))
		return &cmdline.Failure{Err: err, Code: 1, Hint: hint}
	case errors.Is(err, submit.ErrNotEnded), errors.Is(err, ops.ErrNoElements):
		return &cmdline.Failure{Err: err, Code: 1}
	case err != nil:
		return err
	}
	if o, err := e.client.Outcome(c.Context, e.ID); err == nil && ops.Count(o.Unsuccessful()) > 0 {
		console.Notef("%d other elements of %s have not succeeded and are not part of this retry; \"mw results --with-retries %[2]s\" lists them", ops.Count(o.Unsuccessful()), e.ID.Short())
	}
	return foreground.Detach(c, as)
}

// sortForRetry sorts arrays so that dependencies are retried before their dependents.
func sortForRetry(ctx context.Context, client ops.Queue, ids []task.ID) error {
	if len(ids) < 2 {
		return nil
	}
	tasks, err := client.Lookup(ctx, ids)
	roots := make(retries.Roots)
	for _, t := range tasks {
		roots.Add(t.ID, t.Spec)
	}
	slices.SortFunc(ids, roots.Compare)
	return err
}
