package taskcmd

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// ResultsCommand returns the "mw results" command.
func ResultsCommand() *cli.Command {
	sel := selector{singleID: true, needsName: true, distinct: true}
	return &cli.Command{
		Name:    "results",
		Aliases: []string{"result"},
		Usage:   "print the results that tasks wrote to $MW_RESULT",
		UsageText: "mw results [flags] ID [-o FORMAT]\n" +
			"   mw results [flags] --state STATE | --name NAME | --queue NAME | --all",
		Description: `Prints, unchanged, the data that the task's last attempt wrote to the file
$MW_RESULT. Dependent tasks ("mw submit --after") can read the same data in the
directory $MW_AFTER. The exit code is 1 if the task has not finished, or if it
did not succeed and you have not selected it with --state.
On a terminal, control characters are escaped. "mw result" is an alias.

For a job array ("mw each" or "mw submit --array"), it prints a table with one
row per element: values, state, exit code, duration in seconds, worker and
result. The exit code, duration and worker are stored on the workers, and are
empty if no worker still has them. In CSV and TSV, cells that a spreadsheet
would interpret as formulas are prefixed with an apostrophe (').

With a filter, the results of all matching tasks are printed, oldest first.
key=K, --with-retries and filters other than --state count retries ("mw retry"):
an array and its retries form one table. With --with-retries, the ID can also
name a retry. ID/STEP includes the elements that a resumed step has reused.

With --step, it prints the whole value of a durable function's step or message,
even while the task runs. "mw status ID" lists the entries. If several have the
same name, use NAME#N or KIND:NAME#N. For a failed step, it prints the stored
error to stderr. The exit code is 1 if the entry has no value.

Examples:
   id=$(mw submit --detach 'date > $MW_RESULT'); mw wait $id; mw results $id
   mw results 42 -o csv > sweep.csv
   mw results 42.failed
   mw results --step charge 42`,
		Flags: slices.Concat([]cli.Flag{
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "print elements as `FORMAT`: table, csv, tsv, json, jsonl or id", DefaultText: "table"},
			&cli.BoolFlag{Name: "usage", Usage: "also show CPU time and peak memory, beside the requested CPUs and memory"},
			&cli.StringFlag{Name: "step", Usage: "print the value of a durable function's step or message `NAME`"},
			withRetriesFlag(),
		}, sel.flags(), cmdline.ServiceFlags()),
		Action: func(c *cli.Context) error {
			c.App.Writer = console.EscapeOnTerminal(c.App.Writer)
			format := cmp.Or(c.String("output"), cmdline.Global(c, "output"), "table")
			if !slices.Contains(resultFormats, format) {
				return cmdline.Usagef(c, "--output: got %q, want table, csv, tsv, json, jsonl or id", format)
			}
			if c.NArg() > 1 {
				return cmdline.Usagef(c, "results takes one ID, got extra argument %q", c.Args().Get(1))
			}
			if c.IsSet("step") {
				return showStepValue(c)
			}
			return sel.run(c, func(e elementSelection) error { return e.results(c, format) }, func(client ops.Queue, selected selection) error {
				if len(selected.IDs) > 1 && c.String("output") != "" {
					return cmdline.Usagef(c, "--output applies to a single job array, but %d tasks match", len(selected.IDs))
				}
				show := func(id task.ID) error { return showResults(c, client, id, format) }
				if !selected.Matched {
					return show(selected.IDs[0])
				}
				return forEach(c, selected.IDs, show)
			})
		},
	}
}

func showResults(c *cli.Context, client ops.Queue, id task.ID, format string) error {
	id, err := chooseRun(c, client, id)
	if err != nil {
		return err
	}
	if s, err := client.Select(c.Context, id); err == nil {
		if s, err = widenRetry(c, client, s, mergesRuns(c)); err != nil {
			return err
		}
		return elementSelection{s, client}.results(c, format)
	} else if !errors.Is(err, submit.ErrNoArray) && !errors.Is(err, submit.ErrNoTask) {
		return err
	}
	if c.String("output") != "" {
		return cmdline.Usagef(c, "%s is not a job array, so its result is printed unchanged; omit --output", id)
	}
	return showResult(c, client, id)
}

// showResult prints the result of a single task.
func showResult(c *cli.Context, client ops.Queue, id task.ID) error {
	result, err := client.ResultValue(c.Context, id)
	if errors.Is(err, submit.ErrNotEnded) || errors.Is(err, ops.ErrElementsGone) {
		return &cmdline.Failure{Err: err, Code: 1}
	}
	if err != nil {
		return err
	}
	r, err := client.Result(c.Context, ops.Ref{ID: id})
	if err != nil {
		return err
	}
	if r.Last.ResultMasked { // A master of 1.6.0 sends such a result.
		return secret.MaskedError("the result of " + id)
	}
	if _, err = c.App.Writer.Write(result); err == nil && c.Bool("usage") {
		err = noteUsage(c.Context, client, id)
	}
	if err == nil && r.Status != task.StatusDone && !c.IsSet("state") {
		err = &cmdline.Failure{Err: fmt.Errorf("%s ended as %s, so its result may be empty or incomplete", id, r.Status), Code: 1}
	}
	return err
}

// noteUsage prints the resource usage of a task's last attempt to stderr.
func noteUsage(ctx context.Context, client ops.Queue, id task.ID) error {
	t, err := client.Describe(ctx, id, ops.Lookups{})
	if err == nil {
		console.Notef("%s: %s", id, cmp.Or(view.UsageText(t.Last, t.Spec.Needs), "the resource usage was not measured"))
	}
	return err
}

// resultFormats lists the output formats of "mw results" for array elements.
var resultFormats = []string{"table", "csv", "tsv", "json", "jsonl", "id"}

// maxTableRows limits the number of elements in a table on a terminal.
const maxTableRows = 1000

// results prints one row per selected element.
func (e elementSelection) results(c *cli.Context, format string) error {
	r := rowReader{elementSelection: e, read: e.client.ElementResults, layout: ops.ResultTable{Usage: c.Bool("usage")}}
	if countsRetries(c, 0) || mergesRuns(c) {
		r.read = e.client.MergedResults
	}
	var err error
	switch format {
	case "csv", "tsv":
		w := csv.NewWriter(c.App.Writer)
		if format == "tsv" {
			w.Comma = '\t'
		}
		err = writeCells(w, r.cells(c.Context))
	case "table":
		err = r.table(c)
	default:
		l := cmdline.Listing[ops.ElementResult]{ID: func(r ops.ElementResult) string { return r.ID }}
		err = l.PrintAs(c, format, r.all(c.Context))
	}
	if err != nil {
		return err
	}
	if r.unknown > 0 {
		console.Notef("the exit code, duration and worker of %d elements are unknown: no reachable worker has their records", r.unknown)
	}
	omission := r.layout.Omission()
	if omission != "" {
		console.Notef("%s", omission)
	}
	if r.masked > 0 {
		console.Notef("%v; masked results: %d", secret.MaskedError("the result of "+r.firstMasked), r.masked)
	}
	if r.missing > 0 {
		console.Notef("the result of %s is missing: the server does not store it, and no reachable worker has it; missing results: %d", r.firstMissing, r.missing)
	}
	if r.unreachable != nil {
		console.Notef("%s", cmdline.ErrorText(r.unreachable))
	}
	if r.unreachable != nil || r.missing+r.masked > 0 || omission != "" && foreground.IsStdoutData() {
		return foreground.ErrIncomplete
	}
	return nil
}

// A rowReader reads the result rows of array elements.
type rowReader struct {
	elementSelection
	read        func(context.Context, ops.Selection, func(ops.ElementResult) error) error
	layout      ops.ResultTable
	unknown     int   // number of elements that ran but have no record on any worker
	unreachable error // set if a worker could not be reached

	missing      int    // number of elements whose result is not available
	firstMissing string // the first of those elements

	masked      int // number of elements whose result was stored with a masked secret
	firstMasked string
}

// errStopIteration aborts the read when the consumer of the rows stops early.
var errStopIteration = errors.New("enough")

// all yields each row as it arrives. An error ends the sequence.
func (r *rowReader) all(ctx context.Context) iter.Seq2[ops.ElementResult, error] {
	return func(yield func(ops.ElementResult, error) bool) {
		stopped := false
		err := r.read(ctx, r.Selection, func(row ops.ElementResult) error {
			if row.RecordMissing() {
				r.unknown++
			}
			if row.ResultMasked {
				r.masked, r.firstMasked = r.masked+1, cmp.Or(r.firstMasked, row.ID)
			} else if row.ResultMissing {
				r.missing, r.firstMissing = r.missing+1, cmp.Or(r.firstMissing, row.ID)
			}
			if stopped = !yield(row, nil); stopped {
				return errStopIteration
			}
			return nil
		})
		switch {
		case stopped || err == nil:
		case errors.Is(err, submit.ErrNoRecords):
			r.unreachable = err
		default:
			yield(ops.ElementResult{}, err)
		}
	}
}

// cells yields the header, followed by the cells of each row.
func (r *rowReader) cells(ctx context.Context) iter.Seq2[[]string, error] {
	return func(yield func([]string, error) bool) {
		for result, err := range r.all(ctx) {
			var rows [][]string
			if err == nil {
				rows, err = r.layout.Rows(result)
			}
			if err != nil {
				yield(nil, err)
				return
			}
			for _, row := range rows {
				if !yield(row, nil) {
					return
				}
			}
		}
	}
}

func writeCells(w *csv.Writer, rows iter.Seq2[[]string, error]) error {
	defer w.Flush()
	for cells, err := range rows {
		if err == nil {
			err = w.Write(ops.EscapeFormulas(cells))
		}
		if err != nil {
			return err
		}
	}
	w.Flush()
	return w.Error()
}

// table prints the rows as a table. A terminal gets at most maxTableRows rows.
func (r *rowReader) table(c *cli.Context) error {
	all := ops.Count(r.Ranges)
	if !foreground.IsStdoutData() {
		r.Selection = r.Head(maxTableRows)
	}
	l := cmdline.Listing[[]string]{Cells: func(cells []string) []string { return cells }, Truncate: true}
	for cells, err := range r.cells(c.Context) {
		switch {
		case err != nil:
			return err
		case l.Header == nil:
			for _, name := range cells {
				l.Header = append(l.Header, strings.ToUpper(name))
			}
			n := len(l.Header)
			if c.Bool("usage") {
				n -= len(ops.UsageColumns)
			}
			l.Optional = []string{l.Header[n-2], l.Header[n-3], l.Header[n-4], l.Header[n-1]} // worker, seconds, exit, result
		default:
			for i := range cells {
				cells[i] = console.Abbreviate(cells[i], 400)
			}
			l.Rows = append(l.Rows, cells)
		}
	}
	if err := l.Table(c.App.Writer); err != nil {
		return err
	}
	if all > len(l.Rows) {
		console.Notef("%d of %d elements are shown; use -o csv to print all", len(l.Rows), all)
	}
	return nil
}
