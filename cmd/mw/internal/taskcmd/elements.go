package taskcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

// maxElements is how many elements "mw status" shows.
const maxElements = 100

// chosenElements are elements of one array.
type chosenElements struct {
	*submit.Array
	progress *array.Progress
	some     []array.Range
	byState  bool // they were named as 42.failed, not by their numbers
}

// forElements calls do for the elements of each array of which the arguments name some, as 42.7, 42.1,5,10-20 or
// 42.failed. named is false if they name tasks.
func forElements(c *cli.Context, do func(*submit.Client, chosenElements) error) (named bool, err error) {
	args := c.Args().Slice()
	if !slices.ContainsFunc(args, array.IsSelection) {
		return false, nil
	}
	selected := make(map[task.ID][]array.Selection)
	var ids []task.ID // in the order in which they were named
	for i, arg := range args {
		if i > 0 && strings.HasPrefix(arg, "-") {
			return true, cmdline.Usagef(c, "%q comes after an id: flags go before the ids", arg)
		}
		if !array.IsSelection(arg) {
			return true, cmdline.Usagef(c, "%q is a task, and others are elements: give one kind at a time", arg)
		}
		of, some, _ := strings.Cut(arg, ".")
		for some := range strings.SplitSeq(some, ",") {
			s, err := array.ParseSelection(of + "." + some)
			if err != nil {
				return true, cmdline.Usagef(c, "%q names no elements: want 42.7, 42.1,5,10-20 or 42.failed", arg)
			}
			if selected[s.Task] == nil {
				ids = append(ids, s.Task)
			}
			selected[s.Task] = append(selected[s.Task], s)
		}
	}
	client, err := connect.OpenClient(c)
	if err != nil {
		return true, err
	}
	defer client.Close()
	code := 0
	for _, id := range ids {
		a, err := client.Array(c.Context, id)
		if err != nil {
			return true, err
		}
		progress, err := a.Progress(c.Context)
		if err != nil {
			return true, err
		}
		var some []array.Range
		for _, s := range selected[id] {
			found := s.Of(*a.Spec.Array, progress)
			if len(found) == 0 {
				return true, &cmdline.Failure{Err: fmt.Errorf("there are no elements %s.%s", id.Short(), selectionText(s)), Code: 1}
			}
			some = append(some, found...)
		}
		byState := !slices.ContainsFunc(selected[id], func(s array.Selection) bool { return s.State == "" })
		err = do(client, chosenElements{a, progress, together(some), byState})
		if f, ok := errors.AsType[*cmdline.Failure](err); ok && f.Err == nil { // it was said what is wrong
			code = max(code, f.Code)
		} else if err != nil {
			return true, err
		}
	}
	return true, cmdline.Exit(code)
}

// selectionText is what stands behind the dot.
func selectionText(s array.Selection) string {
	if s.State != "" || s.First == s.Last {
		return cmp.Or(s.State, strconv.Itoa(s.First))
	}
	return fmt.Sprintf("%d-%d", s.First, s.Last)
}

// together returns ranges that may overlap in the order of the elements, without those that are in another.
func together(some []array.Range) (all []array.Range) {
	slices.SortFunc(some, func(a, b array.Range) int { return a.First - b.First })
	for _, r := range some {
		if n := len(all); n > 0 && r.First <= all[n-1].Last+1 {
			all[n-1].Last = max(all[n-1].Last, r.Last)
			continue
		}
		all = append(all, r)
	}
	return all
}

// allElements returns all elements of an array that run, or have run. The error wraps [submit.ErrNoArray] if the task is none.
func allElements(c *cli.Context, client *submit.Client, id task.ID) (chosenElements, error) {
	a, err := client.Array(c.Context, id)
	if err != nil {
		return chosenElements{}, err
	}
	progress, err := a.Progress(c.Context)
	if err != nil {
		return chosenElements{}, err
	}
	some := slices.Collect(progress.Ranges(0, func(l array.Letter) bool { return l != array.NotChosen }))
	return chosenElements{Array: a, progress: progress, some: some}, nil
}

// logs prints what the elements have printed, in their order.
func (e chosenElements) logs(c *cli.Context, stream submit.Stream) error {
	p := foreground.ElementPrinter{Array: e.Array, Progress: e.progress, Named: foreground.MaxNamed + 1, Tag: c.Bool("tag"), Stdout: c.App.Writer, Stderr: io.Discard}
	if stream == submit.Stderr {
		p.Stdout, p.Stderr = io.Discard, c.App.Writer
	}
	if c.Bool("follow") {
		_, err := p.Follow(c.Context)
		return err
	}
	if err := p.Print(c.Context, e.some); err != nil {
		return err
	}
	return p.ReportMissing()
}

// cancel ends those of the elements that have not ended.
func (e chosenElements) cancel(c *cli.Context) error {
	code := 0
	for _, r := range e.some {
		name := e.name(r)
		err := e.CancelElements(c.Context, r)
		if errors.Is(err, submit.ErrFinal) { // the others may run
			console.Notef("%s has ended already", name)
			code = 1
			continue
		}
		if err != nil {
			return err
		}
		fmt.Fprintln(c.App.Writer, name)
	}
	return cmdline.Exit(code)
}

// name returns elements as people write them.
func (e chosenElements) name(r array.Range) string {
	n, _ := e.ID().Seq()
	name := fmt.Sprintf("%d.%d", n, e.Spec.Array.Number(r.First))
	if r.Len() > 1 {
		name += "-" + strconv.Itoa(e.Spec.Array.Number(r.Last))
	}
	return name
}

// retry submits an array of the elements, which have their numbers and values, and prints its ID.
func (e chosenElements) retry(c *cli.Context, client *submit.Client) error {
	for _, r := range e.some {
		for l := range e.progress.Letters(r).All() {
			if !l.Ended() {
				return &cmdline.Failure{Err: fmt.Errorf("%s has not ended", e.name(r)), Code: 1}
			}
		}
	}
	if e.byState && e.progress.Counts().Failures() > 0 && e.haveAllFailures() {
		as, err := client.Retry(c.Context, e.ID())
		if err != nil {
			return err
		}
		if as != "" {
			return &cmdline.Failure{
				Err: fmt.Errorf("what failed of %s was submitted again already, as %s", e.ID(), as), Code: 1,
				Hint: fmt.Sprintf(`"mw retry %s.failed" is for what failed there; elements that are named by their numbers are submitted each time`, as.Short()),
			}
		}
	}
	spec, err := again(submit.Task{ID: e.ID(), Spec: e.Spec})
	if err != nil {
		return err
	}
	shape, elements, err := e.Again(c.Context, e.some)
	if err != nil {
		return err
	}
	spec.Array, spec.After = &shape, nil // what it came after has let it run
	if !e.haveAllFailures() {
		spec.RetryOf = "" // else nobody would find what is left as failed
	}
	a, err := client.SubmitArray(c.Context, spec, elements)
	if err != nil {
		return fmt.Errorf("retry %s: %w", e.ID(), err)
	}
	return foreground.Detach(c, a.Handle)
}

// haveAllFailures reports whether no other element of the array has failed.
func (e chosenElements) haveAllFailures() bool {
	failed := 0
	for _, r := range e.some {
		for l, n := range e.progress.Letters(r).All() {
			if l.Failure() {
				failed += n
			}
		}
	}
	return failed == e.progress.Counts().Failures()
}

// elementRow is an element as "mw status" shows it.
type elementRow struct {
	ID     string `json:"id"`
	State  string `json:"state"`
	Value  string `json:"value,omitempty"`
	Exit   *int   `json:"exit,omitempty"`
	Worker string `json:"worker,omitempty"`

	Progress *task.Progress `json:"progress,omitempty"` // while it runs

	Record *task.Attempt `json:"record,omitempty"` // of its last attempt, as far as a worker keeps it
}

// status shows the elements, the first of many.
func (e chosenElements) status(c *cli.Context) error {
	var rows []elementRow
	at := make(map[int]int) // which row has the element at a position
	total := 0
	for i, r := range e.some {
		total += r.Len()
		if r.Last = min(r.Last, r.First+maxElements-len(rows)-1); r.Len() <= 0 {
			continue
		}
		e.some[i] = r
		for position := r.First; position <= r.Last; position++ {
			value, err := e.Value(c.Context, position)
			if err != nil {
				return err
			}
			row := elementRow{ID: e.name(array.Range{First: position, Last: position}), State: string(e.progress.At(position).Status())}
			if row.State == "" {
				row.State = submit.StateWaiting // or it runs, see markRunning
			}
			if value != nil {
				row.Value = view.ValueText(e.Array, value, position)
			}
			at[position] = len(rows)
			rows = append(rows, row)
		}
	}
	var shown []array.Range
	for _, r := range e.some {
		if _, ok := at[r.Last]; ok {
			shown = append(shown, r)
		}
	}
	_, err := e.Records(c.Context, shown, func(one submit.Element) error {
		if i, ok := at[one.Position]; ok {
			rows[i].Record, rows[i].Exit, rows[i].Worker = &one.Attempt, view.ExitCode(one.Attempt), one.Worker
		}
		return nil
	})
	if err != nil {
		console.Notef("%s", cmdline.ErrorText(err))
	}
	if err := e.markRunning(c, rows, at); err != nil {
		return err
	}
	if total > len(rows) {
		console.Notef("%d of %d elements are shown", len(rows), total)
	}
	return cmdline.Listing[elementRow]{
		Rows:   rows,
		Header: []string{"ID", "STATE", "EXIT", "WORKER", "TOOK", "PROGRESS", "VALUE"},
		Cells: func(r elementRow) []string {
			exit, after := "", ""
			if r.Exit != nil {
				exit = strconv.Itoa(*r.Exit)
			}
			if r.Record != nil && !r.Record.Ended.IsZero() {
				after = console.FormatDuration(max(r.Record.Ended.Sub(r.Record.Started), time.Millisecond))
			}
			said := ""
			if r.Progress != nil {
				after = console.FormatAge(r.Progress.Started, time.Now())
				if !r.Progress.At.IsZero() {
					said = r.Progress.String()
				}
			}
			return []string{r.ID, r.State, exit, r.Worker, after, said, console.Abbreviate(r.Value, 400)}
		},
		Optional: []string{"PROGRESS", "VALUE"},
		ID:       func(r elementRow) string { return r.ID },
		JSON:     func(r elementRow) any { return r },
		Truncate: true,
	}.Print(c)
}

// markRunning finds out which of the elements that have not ended run now. at has their rows by position.
func (e chosenElements) markRunning(c *cli.Context, rows []elementRow, at map[int]int) error {
	if !slices.ContainsFunc(rows, func(r elementRow) bool { return r.State == submit.StateWaiting }) {
		return nil
	}
	running, err := e.RunningElements(c.Context)
	for position, one := range running {
		if i, ok := at[position]; ok && rows[i].State == submit.StateWaiting {
			rows[i].State, rows[i].Worker, rows[i].Progress = submit.StateRunning, one.Worker, &one.Progress
			rows[i].Exit, rows[i].Record = nil, nil // of an earlier attempt
		}
	}
	return err
}
