package submitcmd

import (
	"io"
	"os"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/policy/values"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"
)

// An inputTable holds the values of "mw each".
type inputTable struct {
	*values.Table
	header   []string // the first row of --rows, if that row names the columns
	complete int      // the number of leading columns that every row has
}

// checkShortRows rejects a command that uses a column which some lines of --colsep lack. With --gnu, such a value is
// empty, as in GNU parallel.
func checkShortRows(c *cli.Context, typed task.Spec, t inputTable) error {
	if t.complete == len(t.Columns) || c.Bool("gnu") {
		return nil
	}
	whole, reduced := typed, typed
	_ = option.SetArray(&whole, task.Array{Count: 1}, t.Columns) // applyValues has reported any error
	err := option.SetArray(&reduced, task.Array{Count: 1}, t.Columns[:t.complete])
	if err == nil && shellLine(reduced) == shellLine(whole) {
		return nil
	}
	return cmdline.Usagef(c, "a line has only %d of %d values, and the command uses a missing one: give every line all separators, or add --gnu to pass empty values",
		t.complete, len(t.Columns))
}

// readTable combines the values from all inputs of "mw each" into one table. The caller must call closeFiles, even
// after an error.
func readTable(c *cli.Context, inputs []values.Input) (table inputTable, closeFiles func(), err error) {
	var open []io.Closer
	closeFiles = func() {
		for _, f := range open {
			_ = f.Close()
		}
	}
	read := func(name string) (io.Reader, error) {
		if name == fromStdin {
			if term.IsTerminal(int(os.Stdin.Fd())) {
				console.Notef("enter one value per line; press Ctrl-D to finish")
			}
			return interrupt.Reader(c.Context, os.Stdin), nil
		}
		f, err := os.Open(name)
		if err == nil {
			open = append(open, f)
		}
		return f, err
	}
	shape, err := readShape(c)
	if err != nil {
		return table, closeFiles, err
	}
	var files []values.Input
	for _, name := range c.StringSlice("arg-file") {
		files = append(files, values.Input{File: name})
	}
	inputs = append(files, inputs...)
	var t *values.Table
	var tables []*values.Table
	if name := c.String("rows"); name != "" {
		f, err := read(name)
		if err == nil {
			t, err = readRows(c, name, f)
		}
		if err != nil {
			return table, closeFiles, cmdline.Usagef(c, "%v", err)
		}
		if t.Header {
			table.header = t.Columns
		}
		tables = append(tables, t)
	}
	for _, text := range c.StringSlice("var") {
		if t, err = values.ParseVar(text); err != nil {
			return table, closeFiles, cmdline.Usagef(c, "--var: %v", err)
		}
		tables = append(tables, t)
	}
	if len(inputs)+len(tables) == 0 {
		inputs = []values.Input{{File: fromStdin}}
	}
	for i := range inputs {
		if inputs[i].File == "" {
			continue
		}
		inputs[i].Null = c.Bool("null")
		if inputs[i].Text, err = read(inputs[i].File); err != nil {
			return table, closeFiles, cmdline.Usagef(c, "%v", err)
		}
	}
	var names []string
	if len(inputs) > 0 {
		if t, names, err = shape.Combine(inputs); err != nil {
			return table, closeFiles, cmdline.Usagef(c, "%v", err)
		}
		tables = append(tables, t)
	}
	all := values.Cross(tables...)
	if table.Table, table.complete, err = shape.Apply(all, names); err != nil {
		return table, closeFiles, cmdline.Usagef(c, "%v", err)
	}
	if table.Table != all && all.Blank() > 0 {
		console.Notef("empty lines skipped: %d", all.Blank())
	}
	return table, closeFiles, nil
}
