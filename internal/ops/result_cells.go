package ops

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Cells returns the column names and cells of a row. If a column of the array's input values
// has the same name as a built-in column, the built-in column gets the prefix "mw_".
func (r ElementResult) Cells(usage bool) (names, cells []string, err error) {
	names, cells, err = array.Columns(r.Value)
	own := []string{"element", "state", "exit", "seconds", "worker", "result"}
	if usage {
		own = append(own, UsageColumns...)
	}
	for i, name := range own {
		if slices.Contains(names, name) {
			own[i] = "mw_" + name
		}
	}
	exit, seconds := "", ""
	if r.Exit != nil {
		exit = strconv.Itoa(*r.Exit)
	}
	if r.Seconds != nil {
		seconds = strconv.FormatFloat(*r.Seconds, 'f', 3, 64)
	}
	names = slices.Concat(own[:1], names, own[1:])
	cells = slices.Concat([]string{strconv.Itoa(r.Element)}, cells, []string{r.State, exit, seconds, r.Worker, strings.TrimRight(string(r.Result), "\r\n")})
	if usage {
		cells = append(cells, usageCells(r)...)
	}
	return names, cells, err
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
