package taskcmd

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

func ResultsCommand() *cli.Command {
	sel := selector{one: true}
	return &cli.Command{
		Name:    "results",
		Aliases: []string{"result"},
		Usage:   "print what tasks have left in $MW_RESULT",
		UsageText: "mw results [flags] ID [-o FORMAT]\n" +
			"   mw results [flags] --state STATE | --name NAME | --queue NAME | --all",
		Description: `Prints what the last attempt of the task wrote to the file $MW_RESULT, as it
is. Tasks that come after it ("mw submit --after") find that in the directory
$MW_AFTER. Exits 1 if the task has not ended. "mw result" is the same.

Of "mw each" and of "mw submit --array" it prints a table with a row for each
element: its values, how it ended, its exit code, how many seconds it took, on
which worker, and its result. Exit code, seconds and worker are empty when no
worker has them any more. In CSV and TSV, a cell that a spreadsheet would take
for a formula begins with '.

With a filter it prints the results of all tasks that match, the oldest first.

Examples:
   id=$(mw submit --detach 'date > $MW_RESULT'); mw wait $id; mw results $id
   mw results 42 -o csv > sweep.csv
   mw results 42.failed`,
		Flags: slices.Concat([]cli.Flag{
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "print elements as `FORMAT`: table, csv, tsv, json, jsonl or id", DefaultText: "table"},
		}, sel.flags(), cmdline.ServiceFlags()),
		Action: func(c *cli.Context) error {
			format := cmp.Or(c.String("output"), cmdline.Global(c, "output"), "table")
			if !slices.Contains(resultFormats, format) {
				return cmdline.Usagef(c, "--output: %q is none of table, csv, tsv, json, jsonl, id", format)
			}
			if c.NArg() > 1 {
				return cmdline.Usagef(c, "results takes one id, got %q too", c.Args().Get(1))
			}
			return sel.run(c, func(e chosenElements) error { return e.results(c, format) }, func(client ops.Queue, chosen selection) error {
				if len(chosen.IDs) > 1 && c.String("output") != "" {
					return cmdline.Usagef(c, "--output is about the elements of one task, and %d match", len(chosen.IDs))
				}
				show := func(id task.ID) error { return showResults(c, client, id, format) }
				if !chosen.Matched {
					return show(chosen.IDs[0])
				}
				return forEach(c, chosen.IDs, show)
			})
		},
	}
}

func showResults(c *cli.Context, client ops.Queue, id task.ID, format string) error {
	if s, err := client.Select(c.Context, id); err == nil {
		return chosenElements{s, client}.results(c, format)
	} else if !errors.Is(err, submit.ErrNoArray) && !errors.Is(err, submit.ErrNoTask) {
		return err
	}
	if c.String("output") != "" {
		return cmdline.Usagef(c, "%s is one command, so its result is printed as it is: leave out --output", id)
	}
	result, err := client.ResultValue(c.Context, id)
	if errors.Is(err, submit.ErrNotEnded) || errors.Is(err, ops.ErrElementsGone) {
		return &cmdline.Failure{Err: err, Code: 1}
	}
	if err == nil {
		_, err = c.App.Writer.Write(result)
	}
	return err
}

// resultFormats are those in which "mw results" prints elements.
var resultFormats = []string{"table", "csv", "tsv", "json", "jsonl", "id"}

// maxTableRows is how many elements a table for people has: its columns are as wide as their widest cells, so all
// of it is in memory.
const maxTableRows = 1000

// results prints a row for each of the elements.
func (e chosenElements) results(c *cli.Context, format string) error {
	r := rowReader{chosenElements: e}
	var err error
	switch format {
	case "csv":
		err = writeCells(csv.NewWriter(c.App.Writer), cellsOf(r.all(c.Context)))
	case "tsv":
		w := csv.NewWriter(c.App.Writer)
		w.Comma = '\t'
		err = writeCells(w, cellsOf(r.all(c.Context)))
	case "table":
		err = r.table(c)
	default:
		l := cmdline.Listing[ops.ElementResult]{ID: func(r ops.ElementResult) string { return r.ID }, JSON: func(r ops.ElementResult) any { return r }}
		err = l.PrintAs(c, format, r.all(c.Context))
	}
	if err != nil {
		return err
	}
	if r.unknown > 0 {
		console.Notef("no worker that answers knows the exit code, seconds and worker of %d elements", r.unknown)
	}
	if r.unasked != nil {
		console.Notef("%s", cmdline.ErrorText(r.unasked))
		return foreground.ErrIncomplete
	}
	return nil
}

// A rowReader reads the rows of elements.
type rowReader struct {
	chosenElements
	unknown int   // elements that ran, and of which no worker knows anything
	unasked error // a worker did not answer
}

// errEnough: the reader of the rows wants no more.
var errEnough = errors.New("enough")

// all yields each row as it comes. An error is the last.
func (r *rowReader) all(ctx context.Context) iter.Seq2[ops.ElementResult, error] {
	return func(yield func(ops.ElementResult, error) bool) {
		stopped := false
		err := r.client.ElementResults(ctx, r.Selection, func(row ops.ElementResult) error {
			if row.RecordMissing() {
				r.unknown++
			}
			if stopped = !yield(row, nil); stopped {
				return errEnough
			}
			return nil
		})
		switch {
		case stopped || err == nil:
		case errors.Is(err, submit.ErrNoRecords):
			r.unasked = err
		default:
			yield(ops.ElementResult{}, err)
		}
	}
}

// resultCells returns the row as cells with their names. If a column of the values is called like one of ours, that
// has mw_ before its name.
func resultCells(r ops.ElementResult) (names, cells []string, err error) {
	names, cells, err = array.Columns(r.Value)
	own := []string{"element", "state", "exit", "seconds", "worker", "result"}
	for i, name := range own {
		if slices.Contains(names, name) {
			own[i] = "mw_" + name
		}
	}
	seconds := ""
	if r.Seconds != nil {
		seconds = strconv.FormatFloat(*r.Seconds, 'f', 3, 64)
	}
	names = slices.Concat(own[:1], names, own[1:])
	cells = slices.Concat([]string{strconv.Itoa(r.Element)}, cells, []string{r.State, view.ExitText(r.Exit), seconds, r.Worker, strings.TrimRight(string(r.Result), "\r\n")})
	return names, cells, err
}

// cellsOf yields the names of the columns, and then the cells of each row. All rows have the columns of the first.
func cellsOf(rows iter.Seq2[ops.ElementResult, error]) iter.Seq2[[]string, error] {
	return func(yield func([]string, error) bool) {
		var columns []string
		for r, err := range rows {
			var names, cells []string
			if err == nil {
				names, cells, err = resultCells(r)
			}
			switch {
			case err != nil:
			case columns == nil:
				columns = names
				if !yield(slices.Clone(columns), nil) {
					return
				}
			case !slices.Equal(names, columns):
				err = cmdline.WithHint(fmt.Errorf("%s has the columns %s, and those before it have %s", r.ID, strings.Join(names, ","), strings.Join(columns, ",")),
					"-o jsonl prints values of any kind")
			}
			if !yield(cells, err) || err != nil {
				return
			}
		}
	}
}

func writeCells(w *csv.Writer, rows iter.Seq2[[]string, error]) error {
	defer w.Flush()
	for cells, err := range rows {
		if err == nil {
			err = w.Write(asTexts(cells))
		}
		if err != nil {
			return err
		}
	}
	w.Flush()
	return w.Error()
}

// asTexts keeps a spreadsheet from taking cells for formulas, which could do anything: after a ' it shows them as
// they are. Numbers stay numbers.
func asTexts(cells []string) []string {
	for i, cell := range cells {
		if cell == "" || !strings.Contains("=+-@\t\r\n", cell[:1]) {
			continue
		}
		if _, err := strconv.ParseFloat(cell, 64); err != nil {
			cells[i] = "'" + cell
		}
	}
	return cells
}

// table prints the first rows for people.
func (r *rowReader) table(c *cli.Context) error {
	all := ops.Count(r.Ranges)
	r.Selection = r.Head(maxTableRows)
	l := cmdline.Listing[[]string]{Cells: func(cells []string) []string { return cells }, Truncate: true}
	for cells, err := range cellsOf(r.all(c.Context)) {
		switch {
		case err != nil:
			return err
		case l.Header == nil:
			for _, name := range cells {
				l.Header = append(l.Header, strings.ToUpper(name))
			}
			n := len(l.Header)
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
		console.Notef("%d of %d elements are shown: -o csv prints all", len(l.Rows), all)
	}
	return nil
}
