package taskcmd

import (
	"bytes"
	"errors"
	"io"
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/internal/ops"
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
		Description: `Prints the stdout of the task's last attempt, or its stderr with --stderr. For a
running task, it prints the output so far. With --follow, it streams the output
of every attempt until the task finishes.

The output is fetched from the worker that ran the task. By default, a worker
keeps up to 1 GiB of output for one day. The last 16 KiB are also stored with
the task. If part of the output is no longer available, mw logs reports that on
stderr and exits 125.

With a filter, the outputs of all matching tasks are printed, oldest first. Each
is preceded by the task's ID on stderr.

Examples:
   mw logs 42
   mw logs --attempt 1 42           print an earlier attempt (see "mw status")
   mw logs --tail 20 42             print the last 20 lines
   mw logs -f --stderr 42 | grep -i warning`,
		Flags: slices.Concat([]cli.Flag{
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "stream the output until the task finishes"},
			&cli.IntFlag{Name: "tail", Aliases: []string{"n"}, Usage: "print only the last `N` lines", DefaultText: "all"},
			&cli.IntFlag{Name: "attempt", Usage: "print the output of attempt `N`", DefaultText: "the last attempt"},
			&cli.BoolFlag{Name: "stderr", Usage: "print stderr instead of stdout"},
			&cli.BoolFlag{Name: "tag", Usage: "for a job array, prefix each output line with the element's value and a tab"},
		}, sel.flags(), cmdline.ServiceFlags()),
		Action: func(c *cli.Context) error {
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
			}
			stream := submit.Stdout
			if c.Bool("stderr") {
				stream = submit.Stderr
			}
			return sel.run(c, func(e elementSelection) error {
				return withTail(c, func() error { return e.logs(c, stream) })
			}, func(client ops.Queue, selected selection) error {
				show := func(id task.ID) error {
					return withTail(c, func() error {
						if wanted {
							return foreground.ReportPartial(client.AttemptOutput(c.Context, id, number, stream, c.App.Writer))
						}
						return showLogs(c, client, id, stream)
					})
				}
				if !selected.Matched {
					return show(selected.IDs[0])
				}
				return forEach(c, selected.IDs, func(id task.ID) error {
					console.Notef("output of %s:", id)
					return show(id)
				})
			})
		},
	}
}

func showLogs(c *cli.Context, client ops.Queue, id task.ID, stream submit.Stream) error {
	if s, err := client.Select(c.Context, id); err == nil {
		return elementSelection{s, client}.logs(c, stream)
	} else if !errors.Is(err, submit.ErrNoArray) && !errors.Is(err, submit.ErrNoTask) {
		return err
	}
	if c.Bool("tag") {
		return cmdline.Usagef(c, "--tag applies only to job arrays, and %s is not an array", id)
	}
	ref := ops.Ref{ID: id}
	r, err := client.Result(c.Context, ref)
	switch {
	case err == nil:
		err := client.Output(c.Context, ref, r, stream, c.App.Writer)
		if stream == submit.Stdout && r.Last.StderrBytes > 0 && console.Width(c.App.Writer) > 0 {
			console.Notef("the task also wrote to stderr: mw logs --stderr %s", id.Short())
		}
		return foreground.ReportPartial(err)
	case !errors.Is(err, submit.ErrNotEnded):
		return err
	case !c.Bool("follow"):
		started, err := client.Peek(c.Context, id, stream, c.App.Writer)
		if err == nil && !started {
			console.Notef("%s has not started", id)
		}
		return err
	}
	f := submit.Follower{Stdout: io.Discard, Stderr: io.Discard, Unreachable: foreground.WarnUnreachable, Attempt: func(n int, worker string) {
		console.Notef("attempt %d of %s, on %s", n, id, worker)
	}}
	if stream == submit.Stdout {
		f.Stdout = c.App.Writer
	} else {
		f.Stderr = c.App.Writer
	}
	_, err = client.Follow(c.Context, ref, f)
	return foreground.ReportPartial(err)
}

// maxTailBytes limits the size of a tailBuffer's result, because lines can be arbitrarily long.
const maxTailBytes = 64 << 20

// A tailBuffer keeps the last n lines written to it, for "mw logs --tail".
type tailBuffer struct {
	n    int
	kept []byte
	trim int // size of kept at which old lines are next discarded
}

// withTail calls print, which writes to c.App.Writer. With --tail, only the last lines are passed
// through.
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
