package foreground

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// Submit submits a task, and knows what became of it when a signal ends ctx
// meanwhile: the task is returned if it was created all the same, and the caller
// cancels it or names it.
func Submit(ctx context.Context, client ops.Queue, spec task.Spec) (ops.Ref, error) {
	ref, err := client.Submit(ctx, spec)
	return ResolveInterrupted(ctx, client, ref, err)
}

// ResolveInterrupted takes the results of a submit. If a signal left the outcome unknown, it
// determines whether the task was created. Otherwise it returns ref and err unchanged.
func ResolveInterrupted(ctx context.Context, client ops.Queue, ref ops.Ref, err error) (ops.Ref, error) {
	doubt, ok := errors.AsType[*submit.UnknownError](err)
	if !ok || ctx.Err() == nil {
		return ref, err
	}
	asking, leave := context.WithTimeoutCause(context.WithoutCancel(ctx), ShutdownTimeout, errUnanswered)
	defer leave()
	again := make(chan os.Signal, 1)
	signal.Notify(again, os.Interrupt)
	defer signal.Stop(again)
	go func() { // ends with asking
		if interrupt.WaitForNext(asking, again) != nil {
			leave()
		}
	}()
	go hintAtSilence(asking, nil) // ends with asking
	refs, err := client.ResolveSubmit(asking, doubt)
	switch {
	case err != nil:
		return ops.Ref{}, &cmdline.Failure{
			Err:  errors.New("interrupted, and the service does not say whether the task was submitted"),
			Code: cmdline.ExitUnknown,
			Hint: `"mw ps" shows it if it was, "mw cancel" with its id ends it`,
		}
	case len(refs) == 0:
		return ops.Ref{}, context.Cause(ctx)
	}
	return refs[0], nil
}

// Detach prints the id of a task that goes on without us. If a signal has come since it was
// submitted, or nobody reads the id, it also says how to end the task.
func Detach(c *cli.Context, ref ops.Ref) error {
	defer console.IgnoreBrokenPipe()()
	goesOn := fmt.Sprintf("%s is submitted and goes on: \"mw cancel %[1]s\" ends it", ref.ID)
	if _, err := fmt.Fprintln(c.App.Writer, ref.ID); err != nil {
		return cmdline.WithHint(err, "%s", goesOn)
	}
	if sig, ok := errors.AsType[interrupt.Signal](context.Cause(c.Context)); ok {
		console.Notef("%s", goesOn)
		return cmdline.Exit(sig.Code())
	}
	return nil
}
