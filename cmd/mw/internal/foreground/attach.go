// Package foreground attaches the CLI to submitted tasks. It waits for them, relays their output
// and exit codes, shows their progress, and cancels them when a signal arrives.
package foreground

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Attach waits for a task in the foreground: its output becomes ours, its
// exit code too, and signals are for it, as is a SIGPIPE when nobody reads that
// output any more. ctx must not end with a signal. stop says which task it is.
func Attach(ctx context.Context, signals chan os.Signal, stop *Canceller, follow bool) error {
	return AttachWith(ctx, signals, stop, follow, func(ctx context.Context, stdout, stderr io.Writer) (submit.Result, error) {
		return outcome(ctx, stop.Client, stop.Task, follow, stdout, stderr)
	})
}

// AttachWith is attend with another way to wait for the task and to write its output. early says
// that this is written before the task has ended.
func AttachWith(ctx context.Context, signals chan os.Signal, stop *Canceller, early bool, wait func(ctx context.Context, stdout, stderr io.Writer) (submit.Result, error)) error {
	ctx, leave := context.WithCancelCause(ctx)
	defer leave(nil)
	defer console.IgnoreBrokenPipe()()
	stdout, stderr := &console.PipeWriter{W: console.AboveStatusLine(os.Stdout)}, &console.PipeWriter{W: console.AboveStatusLine(os.Stderr)}
	if early { // else the task has ended when we write
		stdout.Signals, stderr.Signals = signals, signals
	}
	go HintPendingReason(ctx, stop.Client, stop.Task.ID) // ends with ctx
	stop.answered = make(chan struct{})
	go stop.run(ctx, signals, leave) // ends with ctx

	var r submit.Result
	err := endsWith(ctx, func() error {
		return console.WithLineWriters(stdout, stderr, func(stdout, stderr io.Writer) (err error) {
			r, err = wait(ctx, stdout, stderr)
			return err
		})
	})
	if cause := context.Cause(ctx); errors.Is(cause, errLeft) || errors.Is(cause, errUnanswered) {
		console.Notef("%s", stop.leftBehind(cause))
		return cmdline.Exit(stop.code())
	}
	if err != nil && !errors.Is(err, ErrIncomplete) {
		return err
	}
	if text := r.Explain(); text != "" && len(r.Last.Elements) == 0 { // of an array its summary says more
		console.Notef("%s", text)
	}
	noteFiles(r)
	if code := stop.code(); code != 0 && r.Status == task.StatusCancelled {
		return cmdline.Exit(code)
	}
	if stdout.Broken || stderr.Broken {
		return cmdline.Exit(128 + int(syscall.SIGPIPE))
	}
	if code := r.ExitCode(); code != 0 {
		return cmdline.Exit(code)
	}
	return err
}

// lastWrites is how long after the end of its context a function may go on writing.
const lastWrites = 500 * time.Millisecond

// endsWith calls write, and returns soon after ctx has ended even if write does not: nothing ends a write to a
// full pipe whose reader is there and does not read. Then it returns the cause, and write goes on until the
// program ends.
func endsWith(ctx context.Context, write func() error) error {
	ended := make(chan error, 1)
	go func() { ended <- write() }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-ended:
		return err
	case <-time.After(lastWrites):
		return context.Cause(ctx)
	}
}

// outcome waits for the result and has all output written when it returns.
func outcome(ctx context.Context, client ops.Queue, ref ops.Ref, follow bool, stdout, stderr io.Writer) (submit.Result, error) {
	hide := showProgress(ctx, client, ref)
	defer hide()
	if follow {
		r, err := client.Follow(ctx, ref, submit.Follower{Stdout: stdout, Stderr: stderr, Unreachable: WarnUnreachable, Attempt: func(n int, worker string) {
			if n > 1 {
				console.Notef("attempt %d of %s, on %s", n, ref.ID, worker)
			}
		}})
		return r, ReportPartial(err)
	}
	r, err := client.Wait(ctx, ref)
	if hide(); err != nil {
		return r, err
	}
	return r, ReportPartial(readOutputs(ctx, client, ref, r, stdout, stderr))
}

// readOutputs writes the output of a finished task. The caller passes the error to [ReportPartial].
func readOutputs(ctx context.Context, client ops.Queue, ref ops.Ref, r submit.Result, stdout, stderr io.Writer) error {
	return errors.Join(
		client.Output(ctx, ref, r, submit.Stdout, stdout),
		client.Output(ctx, ref, r, submit.Stderr, stderr))
}

// WarnUnreachable says why nothing comes of a task that is followed.
func WarnUnreachable(worker string, err *submit.UnreachableError) {
	console.Notef("%s at %s is not reached (%s): its output comes at the end; %s", worker, err.Addr, cmdline.ErrorText(err.Err), cmdline.ListenHint)
}

// ErrIncomplete: a part of an output is gone for good, and that was said.
var ErrIncomplete = cmdline.Exit(cmdline.ExitFailed)

// ReportPartial says what is missing of an output, and returns ErrIncomplete then. Other errors
// are returned as they are.
func ReportPartial(err error) error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		var rest []error
		incomplete := false
		for _, err := range joined.Unwrap() {
			if err = ReportPartial(err); errors.Is(err, ErrIncomplete) {
				incomplete = true
			} else {
				rest = append(rest, err)
			}
		}
		if err := errors.Join(rest...); err != nil || !incomplete {
			return err
		}
		return ErrIncomplete
	}
	p, ok := errors.AsType[*submit.PartialError](err)
	if !ok {
		return err
	}
	if p.Total < 0 {
		console.Notef("%d bytes of %s are left, perhaps not all: %s", p.Got, p.Stream, cmdline.ErrorText(p.Err))
	} else {
		console.Notef("only %d of %d bytes of %s are left: %s", p.Got, p.Total, p.Stream, cmdline.ErrorText(p.Err))
	}
	if _, ok := errors.AsType[*submit.UnreachableError](p.Err); ok {
		console.Notef("hint: %s", cmdline.ListenHint)
	}
	return ErrIncomplete
}

// AttachHandler is attend for a handler. If that has printed nothing, as those of package mw do, its result
// is printed, as a line.
func AttachHandler(ctx context.Context, signals chan os.Signal, stop *Canceller, follow bool) error {
	return AttachWith(ctx, signals, stop, follow, func(ctx context.Context, stdout, stderr io.Writer) (submit.Result, error) {
		r, err := outcome(ctx, stop.Client, stop.Task, follow, stdout, stderr)
		if err == nil {
			err = printResult(r, stdout)
		}
		return r, err
	})
}

// printResult prints the result of a handler that has printed nothing.
func printResult(r submit.Result, stdout io.Writer) (err error) {
	if result := r.Last.Result; r.Last.StdoutBytes == 0 && len(result) > 0 {
		_, err = fmt.Fprintf(stdout, "%s\n", bytes.TrimSuffix(result, []byte("\n")))
	}
	return err
}

// noteFiles says that a task has left files.
func noteFiles(r submit.Result) {
	if strings.Contains(r.Last.Error, "files not kept") && r.Status == task.StatusDone {
		console.Notef("%s: %s", r.ID, r.Last.Error)
	}
	if r.Last.Files > 0 {
		console.Notef("%s kept: mw files %s", view.FileCountText(r.Last.Files), r.ID.Short())
	}
}
