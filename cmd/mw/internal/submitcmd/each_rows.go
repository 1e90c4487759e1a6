package submitcmd

import (
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/policy/values"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

// readRows reads the table of --rows.
func readRows(c *cli.Context, name string, r io.Reader) (*values.Table, error) {
	if c.Bool("no-header") {
		return values.ReadRowsWithoutHeader(name, r)
	}
	return values.ReadRows(name, r)
}

// checkHeader rejects a command that uses no column of --rows by name, unless the user has stated that the first row is a
// header. Otherwise a row of values would not run.
func checkHeader(c *cli.Context, header []string) error {
	if header == nil || c.IsSet("no-header") || c.IsSet("handler") || namesColumn(c, header) {
		return nil
	}
	return cmdline.Usagef(c, "the command names no column of %s, so its first row (%s) may be a header or values: add --no-header to run that row, or --no-header=false to skip it",
		c.String("rows"), console.Abbreviate(strings.Join(header, ", "), 60))
}

// namesColumn reports whether the command or its script uses one of the columns by name.
func namesColumn(c *cli.Context, columns []string) bool {
	text := strings.Join(slices.Concat(c.Args().Slice(), c.StringSlice("input"), c.StringSlice("outputs")), " ")
	code := text
	if script := scriptOf(c); script != nil {
		code += "\n" + string(script.Text)
	}
	return values.NamesColumn(text, columns) || strings.Contains(code, "MW_FIELD_") || strings.Contains(code, "MW_ITEM")
}

// withTitleHint points at the first row of --rows, if the command names none of its cells, but an unknown column.
func withTitleHint(c *cli.Context, header []string, err error) error {
	if header == nil || !errors.Is(err, values.ErrNoColumn) || namesColumn(c, header) {
		return err
	}
	return cmdline.WithHint(err, "the first row of %s (%s) names the columns; if it is a title, delete all lines above the header",
		c.String("rows"), console.Abbreviate(strings.Join(header, ", "), 60))
}

// keyCheck returns a check that expands the command and the paths of its files, with and without a key. It also
// searches the command and its script for the key's variable.
func keyCheck(c *cli.Context, typed task.Spec, tableColumns []string) values.KeyCheck {
	fit := func(columns []string) (task.Spec, error) {
		spec := typed
		err := option.SetArray(&spec, task.Array{Count: 1}, fittedColumns(c, columns))
		return spec, err
	}
	code := strings.Join(typed.Argv, " ") + "\n" + shellsyntax.WithoutComments(typed.Shell)
	if script := scriptOf(c); script != nil {
		code += "\n" + string(script.Text)
	}
	return func(columns []string, with, without json.RawMessage) bool {
		if typed.Handler != "" { // A handler receives each object as a whole.
			return false
		}
		spec, err := fit(columns)
		if err != nil { // If the command fits no columns, a later error explains that.
			_, err = fit(tableColumns)
			return err == nil
		}
		spec.Outputs = slices.Concat(spec.Outputs, c.StringSlice("input"))
		if results := c.String("results"); strings.Contains(results, "{") {
			template, _ := values.FitArgv([]string{results}, columns) // newJobRecorder reports an error.
			spec.Outputs = append(spec.Outputs, template...)
		}
		full, err1 := array.Fill(spec, 0, with)
		reduced, err2 := array.Fill(spec, 0, without)
		if err1 != nil || err2 != nil { // The command reads the variable of a missing field.
			return true
		}
		return shellLine(full) != shellLine(reduced) || !slices.Equal(full.Outputs, reduced.Outputs) || readsUnsetField(code, full, reduced)
	}
}

// readsUnsetField reports whether code names a variable that only the full spec has, without ever giving it a default.
func readsUnsetField(code string, full, reduced task.Spec) bool {
	return slices.ContainsFunc(shellsyntax.ItemVariables(code, reduced.Env), func(name string) bool {
		_, isField := full.Env[name]
		return isField && !strings.Contains(code, "${"+name+":-") && !strings.Contains(code, "${"+name+"-")
	})
}
