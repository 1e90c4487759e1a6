package taskcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func RetryCommand() *cli.Command {
	bad := []string{string(task.StatusFailed), string(task.StatusTimedOut), string(task.StatusDead), string(task.StatusLost), string(task.StatusExpired), string(task.StatusSkipped)}
	ended := append([]string{string(task.StatusDone), string(task.StatusCancelled), submit.StateRetried}, bad...)
	sel := selector{states: ended, unless: bad, ask: "Submit them again"}
	return &cli.Command{
		Name:      "retry",
		Usage:     "submit finished tasks again",
		UsageText: "mw retry [flags] ID…\n   mw retry --state STATE | --name NAME | --queue NAME | --all",
		Description: `Submits the same command as a new task, with the same name, variables, directory
and timeout but without the key, and prints the new ID. The old task stays as it
is, but "mw ps" says what it was retried as, and no longer counts it as failed.
Without --state, the filters take what ended otherwise than done or cancelled.

What came after others ("mw submit --after") comes after what those were
submitted again as. "mw retry --name N" so repeats what is left of a pipeline.

Exits 1 if a task has not ended. One that ended long ago can be submitted again
for as long as it is in the history (see "mw master"), if its command and flags
had at most 2 KiB.

Examples:
   mw retry 42
   mw wait $(mw retry 42)
   mw retry --state failed --name conv`,
		Flags: append(sel.flags(), cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			if named, err := forElements(c, func(client *submit.Client, e chosenElements) error { return e.retry(c, client) }); named {
				return err
			}
			chosen, client, err := sel.open(c)
			if err != nil {
				return err
			}
			defer client.Close()
			ids := chosen.ids
			if chosen.matched {
				return retryMany(c, client, ids)
			}
			code := 0
			renewed := make(map[task.ID]task.ID)
			for _, id := range ids {
				err := retry(c, client, id, renewed)
				switch {
				case errors.Is(err, submit.ErrNotEnded):
					console.Notef("%s has not ended", id)
					code = max(code, 1)
				case len(ids) > 1 && (errors.Is(err, submit.ErrNoTask) || errors.Is(err, submit.ErrNotAgain)):
					console.Notef("%s", cmdline.ErrorText(err))
					code = cmdline.ExitFailed
				case err != nil:
					return err
				}
			}
			return cmdline.Exit(code)
		},
	}
}

// again is [submit.Task.Repeat] with the exit code for what cannot be repeated.
func again(t submit.Task) (task.Spec, error) {
	spec, err := t.Repeat()
	if err != nil {
		return spec, &cmdline.Failure{Err: err, Code: cmdline.ExitFailed}
	}
	return spec, nil
}

// retry submits a task anew and prints the new one's id. The error is
// [submit.ErrNotEnded] when the old one may still end well. renewed says as what others were
// submitted.
func retry(c *cli.Context, client *submit.Client, id task.ID, renewed map[task.ID]task.ID) error {
	t, _, err := client.Task(c.Context, id)
	if err != nil {
		return err
	}
	spec, err := again(t)
	if err != nil {
		return err
	}
	if t.Ended.IsZero() {
		return submit.ErrNotEnded
	}
	if spec.Array != nil {
		e, err := allElements(c, client, id)
		if err != nil {
			return err
		}
		return e.retry(c, client)
	}
	if err := renewAfter(c.Context, client, &spec, renewed); err != nil {
		return err
	}
	h, err := foreground.Submit(c.Context, client, spec)
	if errors.Is(err, coordinator.ErrUnknownOutcome) {
		return cmdline.WithHint(err, `"mw ps" shows whether %s has been submitted anew`, id)
	}
	if err != nil {
		return fmt.Errorf("retry %s: %w", id, err)
	}
	renewed[id] = h.ID()
	return foreground.Detach(c, h)
}

// retryMany submits tasks anew, the oldest first, and prints the new IDs. It takes a hundred
// at a time, since specs may be long.
func retryMany(c *cli.Context, client *submit.Client, ids []task.ID) error {
	slices.Reverse(ids)
	r := retries{c: c, client: client, renewed: make(map[task.ID]task.ID)}
	code := 0
	for some := range slices.Chunk(ids, 100) {
		tasks, err := client.Specs(c.Context, some)
		if err != nil {
			return err
		}
		if n := len(some) - len(tasks); n > 0 {
			console.Notef("%d of the tasks are not there any more", n)
			code = cmdline.ExitFailed
		}
		for _, t := range tasks {
			spec, err := again(t)
			if err == nil && spec.Array != nil { // its values have to be there, too
				if err = retry(c, client, t.ID, r.renewed); err == nil {
					continue
				}
			}
			if err != nil {
				console.Notef("%s", cmdline.ErrorText(err))
				code = cmdline.ExitFailed
				continue
			}
			if err := r.add(spec); err != nil {
				return err
			}
		}
		if err := r.send(); err != nil {
			return err
		}
	}
	if r.skipped > 0 {
		console.Notef("left out %d that would be skipped again", r.skipped)
	}
	return cmdline.Exit(code)
}

// retries submits tasks anew, many together.
type retries struct {
	c       *cli.Context
	client  *submit.Client
	specs   []task.Spec
	renewed map[task.ID]task.ID // what was submitted as what
	skipped int                 // left out, as what they come after was not repeated
}

// add has a task submitted with the next ones. If it comes after one of those that wait for that,
// they go before.
func (r *retries) add(spec task.Spec) error {
	waits := func(a task.After) bool {
		return slices.ContainsFunc(r.specs, func(s task.Spec) bool { return s.RetryOf == a.Task })
	}
	if slices.ContainsFunc(spec.After, waits) {
		if err := r.send(); err != nil {
			return err
		}
	}
	err := renewAfter(r.c.Context, r.client, &spec, r.renewed)
	if errors.Is(err, submit.ErrNotAgain) {
		r.skipped++
		return nil
	}
	if err == nil {
		r.specs = append(r.specs, spec)
	}
	return err
}

func (r *retries) send() error {
	if len(r.specs) == 0 {
		return nil
	}
	handles, err := r.client.SubmitMany(r.c.Context, r.specs)
	for i, h := range handles {
		if h != nil {
			r.renewed[r.specs[i].RetryOf] = h.ID()
			fmt.Fprintln(r.c.App.Writer, h.ID())
		}
	}
	r.specs = nil
	if errors.Is(err, coordinator.ErrUnknownOutcome) {
		return cmdline.WithHint(err, `"mw ps" shows which tasks have been retried`)
	}
	if err != nil {
		return fmt.Errorf("retry: %w", err)
	}
	return nil
}

// renewAfter has a task that is submitted again come after what the others were submitted again
// as. The error wraps [submit.ErrNotAgain] if it would be skipped at once.
func renewAfter(ctx context.Context, client *submit.Client, spec *task.Spec, renewed map[task.ID]task.ID) error {
	if len(spec.After) == 0 {
		return nil
	}
	after, why, err := client.Renew(ctx, spec.After, renewed)
	if err != nil {
		return err
	}
	if why != "" {
		return &cmdline.Failure{
			Err:  fmt.Errorf("%s %w: %s", spec.RetryOf, submit.ErrNotAgain, why),
			Code: cmdline.ExitFailed, Hint: "submit that one again first",
		}
	}
	spec.After = after
	return nil
}
