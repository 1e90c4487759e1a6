package taskcmd

import (
	"context"
	"errors"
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

// checkElementFlags refuses the flags of a repair that apply only to whole tasks.
func checkElementFlags(c *cli.Context) error {
	for _, name := range []string{"wait", "fetch", "dry-run", "from-start", "from", "file", "param", "scratch"} {
		if c.IsSet(name) {
			return cmdline.Usagef(c, "--%s does not apply to elements; name the whole array instead", name)
		}
	}
	return nil
}

// repair submits the selected elements as a new array, and prints its ID. A resume omits the successful elements.
func (e elementSelection) repair(c *cli.Context, how retries.PlanRequest) error {
	if !how.Retry {
		o, err := e.client.Outcome(c.Context, e.ID)
		if err != nil {
			return err
		}
		undone := retries.Ranges(o.Elements, func(s retries.Span) bool { return s.Status != task.StatusDone })
		if e.Ranges = retries.Intersect(e.Ranges, undone); len(e.Ranges) == 0 {
			console.Notef("the selected elements of %s have succeeded, so there is nothing to resume", e.ID)
			return nil
		}
	}
	var as ops.Ref
	err := submitcmd.WithLocalInputs(c, e.client, how, e.Selection, func(how retries.PlanRequest) (err error) {
		as, err = e.client.RetryElements(c.Context, e.Selection, how)
		return err
	})
	switch retried, ok := errors.AsType[*ops.RetriedError](err); {
	case ok:
		return &cmdline.Failure{Err: err, Code: 1, Hint: view.ResumeHint(retried.As)}
	case errors.Is(err, submit.ErrSucceeded):
		console.Notef("%s", cmdline.ErrorText(err))
		return nil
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
