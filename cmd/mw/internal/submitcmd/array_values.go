package submitcmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/policy/values"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

// This file makes sure that an array's values reach the places that name them, and arrive unchanged.

// checkUnreplacedPlaceholders rejects a placeholder in a flag that applies to the whole array.
func checkUnreplacedPlaceholders(c *cli.Context, columns []string) error {
	for _, flag := range []string{"on-success", "on-failure", "dir", "fetch"} {
		text := c.String(flag)
		isOwn := strings.Contains(text, " -exec") || strings.Contains(text, "xargs ") || strings.Contains(text, "mw each ")
		if found := values.FindPlaceholder(text, columns); found != "" && !isOwn {
			return cmdline.Usagef(c, "%s is not replaced in --%s, which applies to the whole array: use it in the command; for literal braces, write { } with a space", found, flag)
		}
	}
	for _, pair := range c.StringSlice("env") {
		name, value, _ := strings.Cut(pair, "=")
		if found := values.FindPlaceholder(value, columns); found != "" && (found == value || !json.Valid([]byte(value))) {
			return cmdline.Usagef(c, "%s is not replaced in --env: begin the command line with %s=%[1]s; for literal braces, write { } with a space", found, name)
		}
	}
	return nil
}

// checkValuesAsCode rejects a placeholder inside the code for a second shell, if that shell would interpret a value.
func checkValuesAsCode(c *cli.Context, spec task.Spec, columns []string, blocks [][]byte) error {
	for _, words := range append(shellsyntax.Calls(spec.Shell), spec.Argv) {
		for _, p := range values.InnerPlaceholders(words, columns) {
			if value, found := findValue(*spec.Array, blocks, p.Interprets); found {
				err := fmt.Errorf("%s would run the value %.60q of %s as shell code", p.Program, value, p.Text)
				hint := `pass the value as an argument: sh -c 'wc "$1"' sh ` + p.Text + `; to run it, write eval "$1"`
				return cmdline.WithHint(cmdline.AsUsage(c, err), "%s", hint)
			}
		}
	}
	return nil
}

// preserveBackslashes selects bash if echo may receive a value with a backslash, and the user has chosen no shell.
// POSIX leaves the output undefined, and dash expands such escapes.
func preserveBackslashes(spec *task.Spec, blocks [][]byte) {
	callsEcho := slices.ContainsFunc(shellsyntax.Calls(spec.Shell), func(words []string) bool { return words[0] == "echo" })
	if !callsEcho || spec.Interpreter != "" || spec.Handler != "" {
		return
	}
	if shellsyntax.BashFeature(spec.Shell, shellsyntax.Host{}) != "" || shellsyntax.CallsExportedFunction(spec.Shell, nil, spec.Env) {
		return // The worker selects bash.
	}
	if _, found := findValue(*spec.Array, blocks, func(_ int, value string) bool { return strings.Contains(value, `\`) }); found {
		spec.Interpreter = "bash"
		setVariable(spec, records.ImpliedShellVariable, "1")
	}
}

// findValue returns the first value that matches, in any column of any element.
func findValue(a task.Array, blocks [][]byte, matches func(column int, value string) bool) (first string, found bool) {
	stop := errors.New("found")
	err := forEachElement(a, submit.Elements{Values: blocks}, func(_ int, value json.RawMessage) error {
		_, cells, _ := array.Columns(value) // values.Pack has encoded the value
		for column, cell := range cells {
			if matches(column, cell) {
				first = cell
				return stop
			}
		}
		return nil
	})
	return first, errors.Is(err, stop)
}
