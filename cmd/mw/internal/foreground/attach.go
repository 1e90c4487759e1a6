// Package foreground attaches the CLI to submitted tasks. It waits for them, relays their output
// and exit codes, shows their progress, and cancels them when a signal arrives.
package foreground

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Attach waits in the foreground for the task stop.Task, and relays its output and exit code. A
// signal cancels the task. If the follow parameter is true, a broken output pipe cancels the task
// too. ctx must not be cancelled by signals, because Attach handles them itself.
func Attach(ctx context.Context, signals chan os.Signal, stop *Canceller, follow bool) error {
	return AttachWith(ctx, signals, stop, follow, func(ctx context.Context, stdout, stderr io.Writer) (submit.Result, error) {
		return waitAndPrint(ctx, stop, follow, stdout, stderr)
	})
}

// AttachWith is like [Attach], but the caller supplies the wait function, which waits for the task
// and writes its output. The streaming parameter must be true if that function writes output before
// the task has finished.
func AttachWith(ctx context.Context, signals chan os.Signal, stop *Canceller, streaming bool, wait func(ctx context.Context, stdout, stderr io.Writer) (submit.Result, error)) error {
	ctx, leave := context.WithCancelCause(ctx)
	defer leave(nil)
	defer console.IgnoreBrokenPipe()()
	stdout, stderr := &console.PipeWriter{W: console.AboveStatusLine(os.Stdout)}, &console.PipeWriter{W: console.AboveStatusLine(os.Stderr)}
	// A broken pipe cancels the task only when output is streamed. Without streaming, the task has
	// finished before the first write.
	if streaming {
		stdout.Signals, stderr.Signals = signals, signals
	}
	go HintPendingReason(ctx, stop.Client, stop.Task.ID)                         // Exits when ctx is cancelled.
	go hintStoreOutage(ctx, stop.Client, func() task.ID { return stop.Task.ID }) // Exits when ctx is cancelled.
	stop.losses = newLossReporter(stop.Client)
	stop.losses.add(ctx, stop.Task.ID, stop.Joined || stop.Task.Joined)
	go stop.losses.run(ctx) // Exits when ctx is cancelled.
	stop.answered = make(chan struct{})
	go stop.run(ctx, signals, leave) // Exits when ctx is cancelled.

	var r submit.Result
	err := runUntilCancelled(ctx, func() error {
		return console.WithLineWriters(stdout, stderr, func(stdout, stderr io.Writer) (err error) {
			r, err = wait(ctx, stdout, stderr)
			stop.Result.Store(&r)
			stop.NoteDeaths(ctx, r)
			if stop.FetchDir != "" && (err == nil || errors.Is(err, ErrIncomplete)) {
				err = cmp.Or(stop.fetch(ctx, r), err)
			}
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
	if text := r.Explain(); text != "" && len(r.Last.Elements) == 0 { // Arrays print their own summary.
		console.Notef("%s", text)
	}
	noteOwnWarning(r)
	if stop.FetchDir == "" {
		noteFiles(r)
	}
	switch code := stop.code(); {
	case code != 0 && r.Status == task.StatusCancelled:
		return cmdline.Exit(code)
	case code == interrupt.Signal(syscall.SIGINT).Code(): // The calling script must stop.
		console.Notef("%s finished before it could be cancelled, with exit code %d", r.ID, r.ExitCode())
		return cmdline.Exit(code)
	}
	if stdout.Broken || stderr.Broken {
		return cmdline.Exit(128 + int(syscall.SIGPIPE))
	}
	return cmp.Or(cmdline.Exit(r.ExitCode()), err)
}

// NoteDeaths reports the worker deaths that have affected the finished task, unless they have been reported.
// The wait function of [AttachWith] can call it before it prints a summary.
func (s *Canceller) NoteDeaths(ctx context.Context, r submit.Result) { s.losses.end(ctx, r) }

// writeGrace is how long runUntilCancelled waits for pending writes after its context is cancelled.
const writeGrace = 500 * time.Millisecond

// runUntilCancelled calls the write function in a goroutine and returns its error. Once ctx is
// cancelled, it waits for at most writeGrace, and then abandons the goroutine and returns the
// context's cause. This is needed because a write to a full pipe cannot be interrupted.
func runUntilCancelled(ctx context.Context, write func() error) error {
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
	case <-time.After(writeGrace):
		return context.Cause(ctx)
	}
}

// waitAndPrint waits for the task's result and writes all of the task's output before it returns.
func waitAndPrint(ctx context.Context, stop *Canceller, follow bool, stdout, stderr io.Writer) (submit.Result, error) {
	client, ref := stop.Client, stop.Task
	hide := showProgress(ctx, client, ref)
	defer hide()
	if follow {
		r, err := client.Follow(ctx, ref, submit.Follower{
			Stdout: stdout, Stderr: stderr, Unreachable: WarnUnreachable,
			Gap: func(gap submit.OutputGap) { console.Notef("%s", gap) },
			Attempt: func(n int, worker string) {
				if n > 1 {
					stop.losses.check(ctx, ref.ID)
					console.Notef("attempt %d of %s, on %s", n, ref.ID, worker)
				}
			},
		})
		return r, cmp.Or(ReportPartial(err), CheckPrintedStdout(ref.ID, r.Last))
	}
	r, err := client.Wait(ctx, ref)
	if hide(); err != nil {
		return r, err
	}
	stop.NoteDeaths(ctx, r) // A death comes before the output of the next attempt.
	return r, cmp.Or(ReportPartial(readOutputs(ctx, client, ref, r, stdout, stderr)), CheckPrintedStdout(ref.ID, r.Last))
}

// readOutputs writes the output of a finished task. The caller passes the error to [ReportPartial].
func readOutputs(ctx context.Context, client ops.Queue, ref ops.Ref, r submit.Result, stdout, stderr io.Writer) error {
	return errors.Join(
		client.Output(ctx, ref, r, submit.Stdout, stdout),
		client.Output(ctx, ref, r, submit.Stderr, stderr))
}

// WarnUnreachable warns that a task's output cannot be streamed because its worker is unreachable.
func WarnUnreachable(worker string, err *submit.UnreachableError) {
	console.Notef("cannot reach %s at %s (%s), so the output will be printed when the task finishes; %s", worker, err.Addr, cmdline.ErrorText(err.Err), cmdline.ListenHint)
}

// ErrIncomplete means that part of a task's output is permanently lost or was changed by masking. The details
// have already been printed.
var ErrIncomplete = cmdline.Exit(cmdline.ExitFailed)

// ReportPartial prints a notice for each [submit.PartialError] in err. If err consists only of such
// errors, it returns [ErrIncomplete]. Other errors are returned unchanged.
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
		console.Notef("%d bytes of %s are available, which may be incomplete: %s", p.Got, p.Stream, cmdline.ErrorText(p.Err))
	} else {
		console.Notef("only %d of %d bytes of %s are available: %s", p.Got, p.Total, p.Stream, cmdline.ErrorText(p.Err))
	}
	if _, ok := errors.AsType[*submit.UnreachableError](p.Err); ok {
		console.Notef("hint: %s", cmdline.ListenHint)
	}
	return ErrIncomplete
}

// AttachHandler is like [Attach], for a handler task. If the handler wrote nothing to stdout, as is
// the case for Go handlers, its result is printed as one line.
func AttachHandler(ctx context.Context, signals chan os.Signal, stop *Canceller, follow bool) error {
	return AttachWith(ctx, signals, stop, follow, func(ctx context.Context, stdout, stderr io.Writer) (submit.Result, error) {
		r, err := waitAndPrint(ctx, stop, follow, stdout, stderr)
		if err == nil {
			err = printResult(ctx, stop.Client, r, stdout)
		}
		return r, err
	})
}

// printResult prints a handler's result if the handler wrote nothing to stdout.
func printResult(ctx context.Context, client ops.Queue, r submit.Result, stdout io.Writer) (err error) {
	result := []byte(r.Last.Result)
	switch {
	case r.Last.StdoutBytes > 0:
		return nil
	case r.Last.ResultMasked:
		console.Notef("%v", secret.MaskedError("the result of "+r.ID))
		return ErrIncomplete
	case r.Last.ResultBytes > 0 && r.Last.Artifacts.Result == "":
		console.Notef("the result of %s had %d bytes, and the history has not kept it", r.ID, r.Last.ResultBytes)
		return ErrIncomplete
	case r.Last.ResultBytes > 0:
		result, err = client.ResultValue(ctx, r.ID)
	}
	if err == nil && len(result) > 0 {
		_, err = fmt.Fprintf(stdout, "%s\n", bytes.TrimSuffix(result, []byte("\n")))
	}
	return err
}

// noteOwnWarning calls [NoteWarnings] unless the task is an array, whose warnings are printed with its elements' output.
func noteOwnWarning(r submit.Result) {
	if len(r.Last.Elements) == 0 {
		NoteWarnings(string(r.ID), r.Last)
	}
}

// printed holds the kinds of warnings that this process has printed.
var printed = struct {
	sync.Mutex
	kinds      warning.Kinds
	hasOmitted bool
}{kinds: make(warning.Kinds)}

// NoteWarnings prints the warnings of an attempt of the named task or element. The process prints each kind of
// warning once, and notes the first omission.
func NoteWarnings(name string, a task.Attempt) {
	all := warning.Of(a)
	if len(all) == 0 {
		return
	}
	printed.Lock()
	defer printed.Unlock()
	added := printed.kinds.AddNew(all)
	if len(added) > 0 {
		console.Notef("warning: %s: %s", name, console.Abbreviate(warning.Text(added), 400*len(added)))
	}
	if len(added) < len(all) && !printed.hasOmitted {
		printed.hasOmitted = true
		console.Notef(`further warnings of the same kind are not printed; "mw status ID" shows them`)
	}
}

// noteFiles prints a notice if the task produced output files, or if those files could not be kept.
func noteFiles(r submit.Result) {
	if strings.Contains(r.Last.Error, warning.FilesNotKept) && r.Status == task.StatusDone {
		console.Notef("%s: %s", r.ID, r.Last.Error)
	}
	if r.Last.Files > 0 && r.Last.Worker != "" {
		console.Notef("%s kept: mw files %s", view.FileCountText(r.Last.Files), r.ID.Short())
	}
}
