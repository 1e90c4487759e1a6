package ops

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A ResultTable converts the results of an array's elements to the rows of a table. The rows are streamed, so the
// first element determines the columns of the input values. An element that lacks one of them has an empty cell.
type ResultTable struct {
	Usage bool // adds the [UsageColumns]

	hasHeader bool
	columns   []string // of the input values
	omitted   string   // the first input column that the table lacks
}

// Rows returns an element's row, and before the first element's row the header.
func (t *ResultTable) Rows(r ElementResult) (rows [][]string, err error) {
	names, values, err := array.Columns(r.Value)
	if err != nil {
		return nil, err
	}
	if !t.hasHeader {
		t.hasHeader, t.columns = true, names
		rows = append(rows, t.header())
	}
	exit, seconds := "", ""
	if r.Exit != nil {
		exit = strconv.Itoa(*r.Exit)
	}
	if r.Seconds != nil {
		seconds = strconv.FormatFloat(*r.Seconds, 'f', 3, 64)
	}
	outcome := []string{r.State, exit, seconds, r.Worker, strings.TrimRight(string(r.Result), "\r\n")}
	if t.Usage {
		outcome = append(outcome, usageCells(r)...)
	}
	return append(rows, slices.Concat([]string{strconv.Itoa(r.Element)}, t.arrange(names, values), outcome)), nil
}

// header returns the column names. If an input column has the name of a built-in column, the built-in column gets
// the prefix "mw_".
func (t *ResultTable) header() []string {
	own := []string{"element", "state", "exit", "seconds", "worker", "result"}
	if t.Usage {
		own = append(own, UsageColumns...)
	}
	for i, name := range own {
		if slices.Contains(t.columns, name) {
			own[i] = "mw_" + name
		}
	}
	return slices.Concat(own[:1], t.columns, own[1:])
}

// arrange returns the named values in the order of the table's columns.
func (t *ResultTable) arrange(names, values []string) []string {
	if slices.Equal(names, t.columns) {
		return values
	}
	cells := make([]string, len(t.columns))
	for i, name := range names {
		if column := slices.Index(t.columns, name); column >= 0 {
			cells[column] = values[i]
		} else if t.omitted == "" {
			t.omitted = name
		}
	}
	return cells
}

// Omission describes the input columns that the rows so far have left out. It is empty if there are none.
func (t *ResultTable) Omission() string {
	if t.omitted == "" {
		return ""
	}
	return fmt.Sprintf(`the table omits input keys that its first element lacks, such as %.40q; "mw results -o jsonl" shows them`, t.omitted)
}

// UsageColumns names the cells with the resource usage. Memory is in bytes.
var UsageColumns = []string{"cpu_seconds", "cpus", "peak_memory", "mem"}

// AttemptNeeds returns a task's needs with the memory that one attempt had on each node. An edit or --max-mem
// can change that amount between attempts.
func AttemptNeeds(a *task.Attempt, needs task.Amounts) task.Amounts {
	if a.Allocation == nil {
		return needs
	}
	memory := a.Allocation.Memory / int64(max(a.Allocation.Nodes, 1))
	if memory == needs[task.Memory] {
		return needs
	}
	own := task.Amounts{}
	maps.Copy(own, needs)
	own[task.Memory] = memory
	return own
}

func usageCells(r ElementResult) []string {
	cells := make([]string, len(UsageColumns))
	if r.PeakMemory > 0 {
		cells[0], cells[1] = strconv.FormatFloat(float64(r.CPUMillis)/1000, 'f', 3, 64), strconv.Itoa(task.Demand{Needs: r.Needs}.Slots())
		cells[2] = strconv.FormatInt(r.PeakMemory, 10)
	}
	if n := r.Needs[task.Memory]; n > 0 {
		cells[3] = strconv.FormatInt(n, 10)
	}
	return cells
}

// EscapeFormulas prevents CSV injection by prefixing ' to cells that a spreadsheet would evaluate
// as formulas. Numbers are left unchanged.
func EscapeFormulas(cells []string) []string {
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
