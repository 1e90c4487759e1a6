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

func LogsCommand() *cli.Command {
	sel := selector{one: true}
	return &cli.Command{
		Name:      "logs",
		Usage:     "print the output of a task",
		UsageText: "mw logs [flags] ID\n   mw logs [flags] --state STATE | --name NAME | --queue NAME | --all",
		Description: `Prints the stdout of the task's last attempt, or with --stderr its stderr. While
the task runs, that is what there is so far; --follow goes on until it has
ended, through all attempts.

The output comes from the worker that ran the task. It keeps 1 GiB of its tasks'
output, for a day; the task's record has the last 16 KiB. If a part is gone,
stderr says so, and the exit code is 125.

With a filter it prints the outputs of all tasks that match, the oldest first,
and on stderr whose output follows.

Examples:
   mw logs 42
   mw logs --attempt 1 42           an earlier attempt, of those in "mw status"
   mw logs --tail 20 42             the last 20 lines
   mw logs -f --stderr 42 | grep -i warning`,
		Flags: slices.Concat([]cli.Flag{
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "follow the output until the task has ended"},
			&cli.IntFlag{Name: "tail", Aliases: []string{"n"}, Usage: "print only the last `N` lines", DefaultText: "all"},
			&cli.IntFlag{Name: "attempt", Usage: "print the output of attempt `N`", DefaultText: "the last"},
			&cli.BoolFlag{Name: "stderr", Usage: "print stderr instead of stdout"},
			&cli.BoolFlag{Name: "tag", Usage: "begin each line of an array's output with the value that it is about, and a tab"},
		}, sel.flags(), cmdline.ServiceFlags()),
		Action: func(c *cli.Context) error {
			number, wanted := c.Int("attempt"), c.IsSet("attempt")
			switch {
			case wanted && number < 1:
				return cmdline.Usagef(c, "--attempt is %d, must be at least 1", number)
			case wanted && c.Bool("follow"):
				return cmdline.Usagef(c, "--follow goes from attempt to attempt, --attempt shows one")
			case c.Int("tail") < 0:
				return cmdline.Usagef(c, "--tail is %d, must be at least 0", c.Int("tail"))
			case c.IsSet("tail") && c.Bool("follow"):
				return cmdline.Usagef(c, "--follow prints all from the start, --tail the end of what there is so far: take one of them")
			}
			stream := submit.Stdout
			if c.Bool("stderr") {
				stream = submit.Stderr
			}
			return sel.run(c, func(e chosenElements) error {
				return tailed(c, func() error { return e.logs(c, stream) })
			}, func(client ops.Queue, chosen selection) error {
				show := func(id task.ID) error {
					return tailed(c, func() error {
						if wanted {
							return foreground.ReportPartial(client.AttemptOutput(c.Context, id, number, stream, c.App.Writer))
						}
						return showLogs(c, client, id, stream)
					})
				}
				if !chosen.Matched {
					return show(chosen.IDs[0])
				}
				return forEach(c, chosen.IDs, func(id task.ID) error {
					console.Notef("output of %s:", id)
					return show(id)
				})
			})
		},
	}
}

func showLogs(c *cli.Context, client ops.Queue, id task.ID, stream submit.Stream) error {
	if s, err := client.Select(c.Context, id); err == nil {
		return chosenElements{s, client}.logs(c, stream)
	} else if !errors.Is(err, submit.ErrNoArray) && !errors.Is(err, submit.ErrNoTask) {
		return err
	}
	if c.Bool("tag") {
		return cmdline.Usagef(c, "--tag is about the elements of an array, and %s is one command", id)
	}
	ref := ops.Ref{ID: id}
	r, err := client.Result(c.Context, ref)
	switch {
	case err == nil:
		err := client.Output(c.Context, ref, r, stream, c.App.Writer)
		if stream == submit.Stdout && r.Last.StderrBytes > 0 && console.Width(c.App.Writer) > 0 {
			console.Notef("there is more on its stderr: mw logs --stderr %s", id.Short())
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

// lastLinesMost is how many bytes lastLines prints at most, as a line may have any length.
const lastLinesMost = 64 << 20

// lastLines keeps the last n lines of what is written to it, for "mw logs --tail".
type lastLines struct {
	n    int
	kept []byte
	trim int // how many bytes kept may have before what is too old is dropped
}

// tailed has print write to the command's output: all of it, or with --tail only the last lines.
func tailed(c *cli.Context, print func() error) error {
	if !c.IsSet("tail") {
		return print()
	}
	out, last := c.App.Writer, &lastLines{n: c.Int("tail")}
	c.App.Writer = last
	err := print()
	c.App.Writer = out
	if _, failed := out.Write(last.lines()); err == nil {
		err = failed
	}
	return err
}

func (l *lastLines) Write(p []byte) (int, error) {
	l.kept = append(l.kept, p...)
	if len(l.kept) > l.trim {
		l.kept = append(l.kept[:0], l.lines()...)
		l.trim = 2*len(l.kept) + 64<<10
	}
	return len(p), nil
}

// lines returns the last n lines, of which the very last may have no end yet.
func (l *lastLines) lines() []byte {
	if l.n == 0 {
		return nil
	}
	text := l.kept[max(0, len(l.kept)-lastLinesMost):]
	from := len(bytes.TrimSuffix(text, []byte("\n")))
	for range l.n {
		if from = bytes.LastIndexByte(text[:from], '\n'); from < 0 {
			return text
		}
	}
	return text[from+1:]
}
