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

// Submit submits a task. If a signal cancels ctx during the request, Submit determines whether the
// task was created anyway. If so, it returns the task, and the caller must cancel it or print its
// ID.
func Submit(ctx context.Context, client ops.Queue, spec task.Spec) (ops.Ref, error) {
	ref, err := client.Submit(ctx, spec)
	return ResolveInterrupted(ctx, client, ref, err)
}

// ResolveInterrupted takes the ref and err that a submit returned. If a signal interrupted the
// submit and left its outcome unknown, ResolveInterrupted determines whether the task was created.
// Otherwise it returns ref and err unchanged.
func ResolveInterrupted(ctx context.Context, client ops.Queue, ref ops.Ref, err error) (ops.Ref, error) {
	unknown, ok := errors.AsType[*submit.UnknownError](err)
	if !ok || ctx.Err() == nil {
		return ref, err
	}
	asking, leave := context.WithTimeoutCause(context.WithoutCancel(ctx), ShutdownTimeout, errUnanswered)
	defer leave()
	again := make(chan os.Signal, 1)
	signal.Notify(again, os.Interrupt)
	defer signal.Stop(again)
	go func() { // Exits when the lookup is over.
		if interrupt.WaitForNext(asking, again) != nil {
			leave()
		}
	}()
	go hintUnresponsive(asking, nil) // Exits when the lookup is over.
	refs, err := client.ResolveSubmit(asking, unknown)
	switch {
	case err != nil:
		return ops.Ref{}, &cmdline.Failure{
			Err:  errors.New("interrupted; the coordination service did not confirm whether the task was submitted"),
			Code: cmdline.ExitUnknown,
			Hint: `check "mw ps" for the task, and use "mw cancel" if you do not want it to run`,
		}
	case len(refs) == 0:
		return ops.Ref{}, context.Cause(ctx)
	}
	return refs[0], nil
}

// Detach prints the ID of a submitted task without waiting for the task. If a signal has arrived or
// the ID cannot be written, it also prints how to cancel the task.
func Detach(c *cli.Context, ref ops.Ref) error {
	defer console.IgnoreBrokenPipe()()
	notice := fmt.Sprintf("%s was submitted and will run; use \"mw cancel %[1]s\" to cancel it", ref.ID)
	if _, err := fmt.Fprintln(c.App.Writer, ref.ID); err != nil {
		return cmdline.WithHint(err, "%s", notice)
	}
	if sig, ok := errors.AsType[interrupt.Signal](context.Cause(c.Context)); ok {
		console.Notef("%s", notice)
		return cmdline.Exit(sig.Code())
	}
	return nil
}
