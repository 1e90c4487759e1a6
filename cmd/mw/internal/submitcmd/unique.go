package submitcmd

import (
	"context"
	"errors"
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func joinFlag() cli.Flag {
	return &cli.BoolFlag{Category: deduplicationGroup, Name: "join", Usage: "with --unique, use the unfinished task with the key even if it does other work"}
}

// wantsJoin reports whether --join applies to a task or a workflow. If an environment variable has set the flag, it
// applies only where it is valid.
func wantsJoin(c *cli.Context, spec task.Spec) (bool, error) {
	if !c.Bool("join") {
		return false, nil
	}
	err := ops.CheckJoin(spec)
	if err != nil && isTyped(c, "join") {
		return false, cmdline.Usagef(c, "--%v", err)
	}
	return err == nil, nil
}

// A sendFunc submits one task or array.
type sendFunc func(context.Context) (ops.Ref, error)

// submitUnique calls the send function, which submits a task or an array with --unique. It prints a notice if it
// returns an existing task.
func submitUnique(c *cli.Context, client ops.Queue, spec task.Spec, send sendFunc) (ref ops.Ref, joined bool, err error) {
	ctx := c.Context
	joins, err := wantsJoin(c, spec)
	if err == nil {
		ref, err = send(ops.JoiningIf(ctx, joins))
	}
	unknown, isUnknown := errors.AsType[*submit.UnknownError](err)
	switch {
	case isUnknown && unknown.Repeatable():
		return ops.Ref{}, false, cmdline.WithHint(err, "repeat the command; if the task was submitted and has not finished, no duplicate is created")
	case err != nil:
		return ref, false, withUniqueHint(c, client, spec, err)
	case ref.Differs:
		console.Notef("%s with this key is still %s, with a different command or flags; nothing new was submitted", ref.ID, activity(ctx, client, ref.ID))
		return ref, true, nil
	case ref.Joined:
		console.Notef("%s with this key is still %s; nothing new was submitted", ref.ID, activity(ctx, client, ref.ID))
	}
	return ref, ref.Joined, nil
}

// withUniqueHint adds the remedies if different work holds a unique key. It returns any other error unchanged.
func withUniqueHint(c *cli.Context, client ops.Queue, spec task.Spec, err error) error {
	used, isUsed := errors.AsType[*submit.KeyUsedError](err)
	switch {
	case !isUsed:
		return err
	case spec.Debounce != nil:
		return cmdline.WithHint(err, "use --debounce 0 instead of --successor to replace the waiting task")
	case c.Bool("join"):
		return err
	}
	if _, readErr := client.Result(c.Context, ops.Ref{ID: used.Task}); !errors.Is(readErr, submit.ErrNotEnded) {
		return err
	}
	return cmdline.WithHint(err, `nothing was submitted; repeat the command after "mw wait %s", use another key, or add --join to accept that task's work instead`, used.Task.Short())
}

// concernsUniqueKey reports whether a workflow was refused because of its own unique key or a step's.
func concernsUniqueKey(spec task.Spec, err error) bool {
	used, isUsed := errors.AsType[*submit.KeyUsedError](err)
	hasKey := func(s task.Spec) bool { return s.Unique && s.Key == used.Key }
	return isUsed && (hasKey(spec) || slices.ContainsFunc(spec.Workflow.Plan, func(s task.Step) bool { return hasKey(s.Spec) }))
}

// activity returns "waiting" or "running" for an unfinished task.
func activity(ctx context.Context, client ops.Queue, id task.ID) string {
	if t, err := client.Describe(ctx, id, ops.Lookups{}); err == nil && t.Group == ops.GroupWaiting {
		return "waiting"
	}
	return "running"
}
