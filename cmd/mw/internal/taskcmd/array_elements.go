package taskcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

// maxElements is the maximum number of array elements that "mw status" lists.
const maxElements = 100

// An elementSelection holds the selected elements of one array, and a client for operating on them.
type elementSelection struct {
	ops.Selection
	client ops.Queue
}

// forElements parses arguments that select array elements, such as 42.7, 42.1,5,10-20 or 42.failed,
// and calls the do function once per array.
func forElements(c *cli.Context, do func(elementSelection) error) error {
	args := c.Args().Slice()
	selected := make(map[task.ID][]array.Selection)
	var ids []task.ID // in argument order
	for i, arg := range args {
		if i > 0 && strings.HasPrefix(arg, "-") {
			return cmdline.Usagef(c, "%q comes after an ID; put flags before the IDs", arg)
		}
		if !array.IsSelection(arg) {
			return cmdline.Usagef(c, "%q is a whole task; task IDs cannot be mixed with array elements", arg)
		}
		of, some, _ := strings.Cut(arg, ".")
		for some := range strings.SplitSeq(some, ",") {
			s, err := array.ParseSelection(of + "." + some)
			if err != nil {
				return cmdline.Usagef(c, "invalid element selection %q: want 42.7, 42.1,5,10-20 or 42.failed", arg)
			}
			if selected[s.Task] == nil {
				ids = append(ids, s.Task)
			}
			selected[s.Task] = append(selected[s.Task], s)
		}
	}
	// A filter protects elements from a change, so a command that only reads has no use for it.
	onlyReads := slices.Contains([]string{"status", "wait", "logs", "results", "files"}, c.Command.Name)
	if onlyReads && hasFilters(c) {
		return cmdline.Usagef(c, "give elements or filters, not both; to select elements by state, write %s.failed", ids[0].Short())
	}
	client, err := connect.OpenClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	if c.Command.Name == "retry" || c.Command.Name == "resume" {
		if err := sortForRetry(c.Context, client, ids); err != nil {
			return err
		}
	}
	code := 0
	for _, id := range ids {
		s, err := client.Select(c.Context, id, selected[id]...)
		if errors.Is(err, ops.ErrNoElements) {
			return &cmdline.Failure{Err: err, Code: 1}
		}
		if err == nil && hasFilters(c) {
			if s, err = filterElements(c, client, s); errors.Is(err, ops.ErrNoElements) {
				console.Notef("%s", cmdline.ErrorText(err))
				code = 1
				continue
			}
		}
		merge := c.Bool("with-retries")
		if err == nil && !merge && onlyReads {
			merge, err = ops.SelectsReused(c.Context, client, s)
		}
		if err == nil && merge {
			err = forRepairedElements(c, elementSelection{s, client}, do)
		} else if err == nil {
			err = do(elementSelection{s, client})
		}
		if f, ok := errors.AsType[*cmdline.Failure](err); ok && f.Err == nil { // The error was already printed.
			code = max(code, f.Code)
		} else if err != nil {
			return err
		}
	}
	return cmdline.Exit(code)
}

// filterElements returns the selected elements that match the filter flags.
func filterElements(c *cli.Context, client ops.Queue, s ops.Selection) (ops.Selection, error) {
	q, err := parseFilters(c, view.States)
	if err == nil {
		err = filterMine(c, &q)
	}
	if err != nil {
		return s, err
	}
	return ops.FilterElements(c.Context, client, s, q)
}

// printer returns the printer of "mw logs" for the selected elements.
func (e elementSelection) printer(c *cli.Context, out *logOutput) *foreground.ElementPrinter {
	return &foreground.ElementPrinter{
		Client: e.client, Elements: e.Selection, Named: foreground.MaxNamed + 1,
		Tag: c.Bool("tag"), Attempt: c.Int("attempt"), Stdout: &out.stdout, Stderr: &out.stderr,
		StdoutIsData: out.printsStdout() && foreground.IsStdoutData(),
	}
}

// logs prints the output of the selected elements, in element order. With --follow, it prints them
// in completion order.
func (e elementSelection) logs(c *cli.Context, out *logOutput) error {
	p := e.printer(c, out)
	if c.Bool("follow") {
		return p.FollowSelected(c.Context)
	}
	if err := p.Print(c.Context); err != nil {
		return err
	}
	return p.ReportMissing()
}

// namesOneElement reports whether the arguments are the number of a single element, such as 42.7.
func namesOneElement(args []string) bool {
	if len(args) != 1 {
		return false
	}
	s, err := array.ParseSelection(args[0])
	return err == nil && s.State == "" && s.First == s.Last
}

// singleLogs is like logs for one element, but also prints the output of its running attempt.
func (e elementSelection) singleLogs(c *cli.Context, out *logOutput) error {
	unfinished, err := e.client.Select(c.Context, e.ID, array.Selection{Task: e.ID, State: submit.StateWaiting})
	if err != nil && !errors.Is(err, ops.ErrNoElements) {
		return err
	}
	if len(retries.Intersect(unfinished.Ranges, e.Ranges)) == 0 {
		return e.logs(c, out)
	}
	p := e.printer(c, out)
	switch {
	case !c.Bool("follow"):
		return p.Peek(c.Context)
	case !c.Bool("live") && console.Width(c.App.Writer) == 0: // A program expects only the last attempt.
		if console.Width(os.Stderr) > 0 {
			console.Notef("hint: the output is printed when the element finishes; add --live to stream its attempts")
		}
		return p.FollowSelected(c.Context)
	case !c.Bool("both"):
		return p.Stream(c.Context)
	}
	return console.WithMergedLineWriters(p.Stdout, p.Stderr, func(stdout, stderr io.Writer) error {
		p.Stdout, p.Stderr = stdout, stderr
		return p.Stream(c.Context)
	})
}

// cancel cancels the selected elements that have not finished.
func (e elementSelection) cancel(c *cli.Context) error {
	waiting, stop := context.WithCancel(c.Context)
	defer stop()
	go func() { // Exits when cancel returns.
		if interrupt.Sleep(waiting, foreground.HintDelay) {
			hintSlowCancel(waiting, e.client, []task.ID{e.ID})
		}
	}()
	code := 0
	err := e.client.CancelElements(c.Context, e.Selection, func(name string, err error) error {
		switch {
		case errors.Is(err, submit.ErrFinal):
			console.Notef("%s has already finished", name)
			code, err = 1, nil
		case err == nil:
			fmt.Fprintln(c.App.Writer, name)
		}
		return err
	})
	return cmp.Or(err, cmdline.Exit(code))
}

// status lists the selected elements, up to maxElements.
func (e elementSelection) status(c *cli.Context) error {
	if c.Bool("script") { // All elements run the array's script.
		return showStatus(c, e.client, selection{}, e.ID)
	}
	if c.Bool("env") {
		return cmdline.Usagef(c, `elements have the environment of their array; "mw status --env %s" shows it`, e.ID.Short())
	}
	l, err := e.client.Elements(c.Context, e.Head(maxElements))
	if l.Warning != "" {
		console.Notef("%s", cmdline.ErrorText(errors.New(l.Warning)))
	}
	if err != nil {
		return err
	}
	if total := ops.Count(e.Ranges); total > len(l.Elements) {
		console.Notef("%d of %d elements are shown", len(l.Elements), total)
	}
	if cmdline.IsTableOutput(c) {
		noteElementWarnings(l.Elements)
	}
	return cmdline.Listing[ops.Element]{
		Rows:   l.Elements,
		Header: []string{"ID", "STATE", "EXIT", "WORKER", "TOOK", "CPU", "MEMORY", "PROGRESS", "VALUE", "INTERRUPTED"},
		Cells: func(r ops.Element) []string {
			after := ""
			if r.Record != nil && !r.Record.Ended.IsZero() {
				after = console.FormatDuration(max(r.Record.Ended.Sub(r.Record.Started), time.Millisecond))
			}
			progress := ""
			if r.Progress != nil {
				after = console.FormatAge(r.Progress.Started, time.Now())
				if !r.Progress.At.IsZero() {
					progress = r.Progress.String()
				}
			}
			cpu, memory := view.UsageCells(r.Record)
			return []string{r.ID, r.State, view.ExitText(r.Exit), r.Worker, after, cpu, memory, progress, console.Abbreviate(r.Value, 400), interruptedCell(r)}
		},
		Optional: []string{"CPU", "MEMORY", "PROGRESS", "VALUE", "INTERRUPTED"},
		ID:       func(r ops.Element) string { return r.ID },
		Truncate: true,
	}.Print(c)
}

// noteElementWarnings prints each kind of warning that the elements have.
func noteElementWarnings(elements []ops.Element) {
	for _, e := range elements {
		if e.Record != nil {
			foreground.NoteWarnings(e.ID, *e.Record)
		}
	}
}
