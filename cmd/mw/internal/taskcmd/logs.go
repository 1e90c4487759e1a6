package taskcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// LogsCommand returns the "mw logs" command.
func LogsCommand() *cli.Command {
	sel := selector{singleID: true}
	return &cli.Command{
		Name:      "logs",
		Usage:     "print the output of a task",
		UsageText: "mw logs [flags] ID\n   mw logs [flags] --state STATE | --name NAME | --queue NAME | --all",
		Description: `Prints the stdout of the task's last attempt. Use --stderr to print its stderr
instead, or --both to print both streams. For a running task, it prints the
output so far. With --follow, it streams the output of every attempt until the
task finishes, and names on stderr the earlier attempts that it lacks.

For one running element of a job array, such as 42.7, it also prints the output
so far. --follow streams the element to a terminal. A file or pipe receives only
the last attempt, unless you add --live. For a whole array or several elements,
each output is printed only after its attempt has finished. Only an element's
last attempt is kept, so --attempt exits 125 for any other attempt.

After "mw store unset", output stays on the worker, which by default keeps up
to 1 GiB for one day. The last 16 KiB are also stored with the task. If part of
the output is no longer available, mw logs reports that on stderr and exits 125.
It also exits 125 if a file or pipe receives stdout in which a secret is masked.

With a filter, the outputs of all matching tasks are printed, oldest first. Each
is preceded by the task's ID on stderr. A workflow's steps are printed likewise.

Examples:
   mw logs 42
   mw logs --both 42                print stdout and stderr
   mw logs --attempt 1 42           print an earlier attempt (see "mw status")
   mw logs --tail 20 42             print the last 20 lines
   mw logs -f --stderr 42 | grep -i warning`,
		Flags: slices.Concat([]cli.Flag{
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "stream the output until the task finishes"},
			&cli.BoolFlag{Name: "live", Usage: "with --follow, stream the attempts of one array element even to a file or pipe"},
			&cli.IntFlag{Name: "tail", Aliases: []string{"n"}, Usage: "print only the last `N` lines", DefaultText: "all"},
			&cli.IntFlag{Name: "attempt", Usage: "print the output of attempt `N`", DefaultText: "the last attempt"},
			&cli.BoolFlag{Name: "stderr", Usage: "print stderr instead of stdout"},
			&cli.BoolFlag{Name: "both", Usage: "print stdout followed by stderr; with --follow, print lines as they arrive"},
			&cli.BoolFlag{Name: "tag", Usage: "for a job array, prefix each output line with the element's value and a tab"},
			withRetriesFlag(),
		}, sel.flags(), cmdline.ServiceFlags()),
		Action: withHookFallback(func(c *cli.Context) error {
			number, wanted := c.Int("attempt"), c.IsSet("attempt")
			switch {
			case wanted && number < 1:
				return cmdline.Usagef(c, "--attempt is %d, must be at least 1", number)
			case wanted && c.Bool("follow"):
				return cmdline.Usagef(c, "--attempt cannot be combined with --follow, which streams every attempt")
			case c.Int("tail") < 0:
				return cmdline.Usagef(c, "--tail is %d, must be at least 0", c.Int("tail"))
			case c.IsSet("tail") && c.Bool("follow"):
				return cmdline.Usagef(c, "--tail cannot be combined with --follow, which streams the output from the start")
			case c.Bool("live") && (!c.Bool("follow") || !namesOneElement(c.Args().Slice())):
				return cmdline.Usagef(c, "--live requires --follow and one array element, such as 42.7")
			case c.Bool("both") && c.Bool("stderr"):
				return cmdline.Usagef(c, "--both cannot be combined with --stderr")
			}
			return sel.run(c, func(e elementSelection) error {
				return printLogs(c, func(out *logOutput) error {
					if namesOneElement(c.Args().Slice()) {
						return e.singleLogs(c, out)
					}
					return e.logs(c, out)
				})
			}, func(client ops.Queue, selected selection) error {
				show := func(id task.ID) error {
					return printLogs(c, func(out *logOutput) error { return showLogs(c, client, id, mergesRuns(c), out) })
				}
				if !selected.Matched {
					id, err := chooseRun(c, client, selected.IDs[0])
					if err != nil {
						return err
					}
					return show(id)
				}
				return forEach(c, selected.IDs, func(id task.ID) error {
					console.Notef("output of %s:", id)
					return show(id)
				})
			})
		}),
	}
}

func showLogs(c *cli.Context, client ops.Queue, id task.ID, merge bool, out *logOutput) error {
	// A fan-out can become an array at any time, so Select must come after showManagedLogs.
	if !c.IsSet("attempt") {
		if handled, err := showManagedLogs(c, client, id, out); handled || err != nil {
			return err
		}
	}
	switch s, err := client.Select(c.Context, id); {
	case errors.Is(err, submit.ErrNoTask):
		if r, _ := client.Result(c.Context, ops.Ref{ID: id}); len(r.Last.Elements) > 0 && r.Status != task.StatusSkipped {
			return fmt.Errorf("%s: %w", id, ops.ErrElementsGone)
		}
	case err == nil && c.Bool("follow"): // Wait for the array itself, which finishes after its elements.
		_, err := elementSelection{s, client}.printer(c, out).Follow(c.Context)
		return err
	case err == nil:
		return showArrayLogs(c, client, s, merge, out)
	case !errors.Is(err, submit.ErrNoArray):
		return err
	}
	if c.IsSet("attempt") {
		return showAttempt(c.Context, client, id, c.Int("attempt"), out)
	}
	if c.Bool("tag") {
		return cmdline.Usagef(c, "--tag applies only to job arrays, and %s is not an array", id)
	}
	ref := ops.Ref{ID: id}
	r, err := client.Result(c.Context, ref)
	switch {
	case err == nil:
		out.stderr.written = r.Last.StderrBytes > 0 || len(r.Last.Stderr) > 0
		if c.Bool("follow") && r.Attempts > 1 {
			out.noteGap(submit.OutputGap{First: 1, Last: r.Attempts - 1, Reason: "the task has finished, so only its last attempt is printed; see --attempt"})
		}
		err := out.copy(c.Context, func(ctx context.Context, stream submit.Stream, w io.Writer) error {
			return client.Output(ctx, ref, r, stream, w)
		})
		return cmp.Or(err, out.checkMasking(id, r.Last))
	case !errors.Is(err, submit.ErrNotEnded):
		return err
	case !c.Bool("follow"):
		return showLatestAttempt(c.Context, client, id, out)
	}
	follow := func(stdout, stderr io.Writer) error {
		r, err := client.Follow(c.Context, ref, submit.Follower{
			Stdout: stdout, Stderr: stderr, Unreachable: foreground.WarnUnreachable, Gap: out.noteGap,
			Attempt: func(n int, worker string) { console.Notef("attempt %d of %s, on %s", n, id, worker) },
		})
		return cmp.Or(foreground.ReportPartial(err), out.checkMasking(id, r.Last))
	}
	if c.Bool("both") {
		return console.WithMergedLineWriters(&out.stdout, &out.stderr, follow)
	}
	return follow(&out.stdout, &out.stderr)
}

// showAttempt prints the output of the attempt with the given number.
func showAttempt(ctx context.Context, client ops.Queue, id task.ID, number int, out *logOutput) error {
	err := out.copy(ctx, func(ctx context.Context, stream submit.Stream, w io.Writer) error {
		return client.AttemptOutput(ctx, id, number, stream, w)
	})
	if err != nil || !out.printsStdout() {
		return err
	}
	t, err := client.Describe(ctx, id, ops.Lookups{})
	for _, run := range t.Runs {
		if run.Number == number {
			return out.checkMasking(id, run.Attempt)
		}
	}
	return err
}

// showLatestAttempt prints the output of the running attempt. If no attempt is running, it prints the
// output of the last finished attempt: the task is backing off before a retry, or has just finished.
func showLatestAttempt(ctx context.Context, client ops.Queue, id task.ID, out *logOutput) error {
	var finished task.Attempt
	latest := ops.LatestOutput{Queue: client, ID: id, OnFallback: func(t ops.Task, last ops.Run) {
		finished = last.Attempt
		if t.Ended.IsZero() {
			console.Notef("%s has not finished; showing the output of attempt %d", id, last.Number)
		}
		out.stderr.written = last.StderrBytes > 0 || len(last.Stderr) > 0
	}}
	started := false
	err := out.copy(ctx, func(ctx context.Context, stream submit.Stream, w io.Writer) error {
		found, err := latest.Copy(ctx, stream, w)
		started = started || found
		return err
	})
	if err == nil && !started {
		console.Notef("%s has not started", id)
	}
	return cmp.Or(err, out.checkMasking(id, finished))
}

// A logOutput receives a task's two output streams.
type logOutput struct{ stdout, stderr logStream }

func (o *logOutput) printsStdout() bool { return o.stdout.w != io.Discard }

// checkMasking reports that masking has changed the printed stdout of an attempt. That is an error unless a terminal
// has received the output.
func (o *logOutput) checkMasking(id task.ID, a task.Attempt) error {
	if !o.printsStdout() {
		return nil
	}
	if warning.Has(a, warning.MaskedStdout) && !foreground.IsStdoutData() {
		console.Notef("warning: %s: %s", id, attempts.MaskedStdoutWarning)
	}
	return foreground.CheckPrintedStdout(id, a)
}

// noteGap prints a notice if the gap affects a selected stream.
func (o *logOutput) noteGap(gap submit.OutputGap) {
	if gap.Stream == submit.Stdout && o.stdout.w == io.Discard || gap.Stream == submit.Stderr && o.stderr.w == io.Discard {
		return
	}
	console.Notef("%s", gap)
}

// A logStream forwards one output stream, and records whether the stream contained any data.
type logStream struct {
	w       io.Writer // io.Discard if the stream is not selected
	written bool
}

func (s *logStream) Write(p []byte) (int, error) {
	s.written = s.written || len(p) > 0
	return s.w.Write(p)
}

// A streamMerger writes two streams to one writer. It inserts a newline where one stream would
// otherwise continue an incomplete line of the other stream. It is safe for concurrent use.
type streamMerger struct {
	mu     sync.Mutex
	w      io.Writer
	inLine *mergedStream // the stream that wrote the incomplete last line, or nil
}

// A mergedStream is one input of a streamMerger.
type mergedStream struct{ merger *streamMerger }

// mergeStreams returns the two inputs of a new streamMerger that writes to w.
func mergeStreams(w io.Writer) (stdout, stderr io.Writer) {
	m := &streamMerger{w: w}
	return &mergedStream{m}, &mergedStream{m}
}

func (s *mergedStream) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	m := s.merger
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.inLine != nil && m.inLine != s {
		if _, err := io.WriteString(m.w, "\n"); err != nil {
			return 0, err
		}
	}
	m.inLine = nil
	if p[len(p)-1] != '\n' {
		m.inLine = s
	}
	return m.w.Write(p)
}

// printLogs calls the read function, and prints the output streams that the flags select. If the
// task's stderr has data that was not printed, printLogs adds a hint, provided that the task's
// stdout was empty or mw writes to a terminal.
func printLogs(c *cli.Context, read func(*logOutput) error) error {
	out := logOutput{logStream{w: io.Discard}, logStream{w: io.Discard}}
	err := withTail(c, func() error {
		if !c.Bool("stderr") {
			out.stdout.w = c.App.Writer
		}
		if c.Bool("stderr") || c.Bool("both") {
			out.stderr.w = c.App.Writer
		}
		if c.Bool("both") {
			out.stdout.w, out.stderr.w = mergeStreams(c.App.Writer)
		}
		return read(&out)
	})
	if out.stderr.w == io.Discard && out.stderr.written && (!out.stdout.written || console.Width(c.App.Writer) > 0) {
		console.Notef("hint: the task wrote to stderr; add --stderr or --both to print it")
	}
	return err
}

// stderrProbeTimeout limits the check for data on stderr, which is only needed for a hint.
const stderrProbeTimeout = 2 * time.Second

// copy calls the read function for each selected stream, even if an earlier stream is incomplete.
// If stdout is empty and stderr is not selected, it also checks whether stderr contains data.
func (o *logOutput) copy(ctx context.Context, read func(context.Context, submit.Stream, io.Writer) error) (err error) {
	if o.stdout.w != io.Discard {
		err = foreground.ReportPartial(read(ctx, submit.Stdout, &o.stdout))
	}
	if o.stderr.w != io.Discard {
		return cmp.Or(err, foreground.ReportPartial(read(ctx, submit.Stderr, &o.stderr)))
	}
	if err == nil && !o.stdout.written && !o.stderr.written {
		ctx, cancel := context.WithTimeout(ctx, stderrProbeTimeout)
		defer cancel()
		_ = read(ctx, submit.Stderr, &o.stderr)
	}
	return err
}

// maxTailBytes limits the size of a tailBuffer's result, because lines can be arbitrarily long.
const maxTailBytes = 64 << 20

// A tailBuffer keeps the last n lines written to it, for "mw logs --tail".
type tailBuffer struct {
	n    int
	kept []byte
	trim int // buffer size at which old lines are next discarded
}

// withTail calls the print function, which writes to c.App.Writer. With --tail, only the last lines
// of that output are passed through.
func withTail(c *cli.Context, print func() error) error {
	if !c.IsSet("tail") {
		return print()
	}
	out, last := c.App.Writer, &tailBuffer{n: c.Int("tail")}
	c.App.Writer = last
	err := print()
	c.App.Writer = out
	if _, failed := out.Write(last.lines()); err == nil {
		err = failed
	}
	return err
}

func (l *tailBuffer) Write(p []byte) (int, error) {
	l.kept = append(l.kept, p...)
	if len(l.kept) > l.trim {
		l.kept = append(l.kept[:0], l.lines()...)
		l.trim = 2*len(l.kept) + 64<<10
	}
	return len(p), nil
}

// lines returns the last n lines. The final line may lack a newline.
func (l *tailBuffer) lines() []byte {
	if l.n == 0 {
		return nil
	}
	text := l.kept[max(0, len(l.kept)-maxTailBytes):]
	from := len(bytes.TrimSuffix(text, []byte("\n")))
	for range l.n {
		if from = bytes.LastIndexByte(text[:from], '\n'); from < 0 {
			return text
		}
	}
	return text[from+1:]
}
