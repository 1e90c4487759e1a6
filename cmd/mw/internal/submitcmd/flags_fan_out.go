package submitcmd

import (
	"encoding/json"
	"strings"
	"unicode/utf8"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/syntax/lazyregexp"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/values"
	"github.com/urfave/cli/v2"
)

// isFanOut reports whether --each or --each-from is set.
func isFanOut(c *cli.Context) bool { return c.IsSet("each") || c.IsSet("each-from") }

// readFanOut parses --each or --each-from into spec, and returns the values that are known.
func readFanOut(c *cli.Context, spec *task.Spec) (e submit.Elements, err error) {
	switch {
	case c.IsSet("array"):
		return e, cmdline.Usagef(c, oneArraySource)
	case spec.Shell == fromStdin || c.Bool("follow"):
		return e, cmdline.Usagef(c, "--each and --each-from cannot be used with --follow or with - (one task per line)")
	case c.IsSet("each-from"):
		return e, readEachFrom(c, spec)
	}
	var items []json.RawMessage
	for _, value := range c.StringSlice("each") {
		if !utf8.ValidString(value) {
			return e, cmdline.Usagef(c, "--each %q is not valid UTF-8", value)
		}
		item, _ := json.Marshal(value) // a string always has an encoding
		items = append(items, item)
	}
	shape, blocks, err := workflow.Pack(items)
	if err != nil {
		return e, cmdline.Usagef(c, "--each: %v", err)
	}
	return submit.Elements{Values: blocks}, applyArray(c, spec, shape, []string{""})
}

const oneArraySource = "give only one of --array, --each and --each-from"

// checkEachFrom rejects the flags that --each-from excludes.
func checkEachFrom(c *cli.Context) error {
	switch {
	case c.IsSet("array") || c.IsSet("each"):
		return cmdline.Usagef(c, oneArraySource)
	case isTyped(c, "max-fails"):
		return cmdline.Usagef(c, "--max-fails cannot be used with --each-from")
	}
	return nil
}

// readEachFrom prepares the command of a task that gets its items from an existing task.
func readEachFrom(c *cli.Context, spec *task.Spec) error {
	if err := checkEachFrom(c); err != nil {
		return err
	}
	// Validate the command as an array. The master sets the real array when the items are known.
	err := applyArray(c, spec, task.Array{Count: 1}, workflow.ItemFields(*spec))
	spec.Array = nil
	return err
}

// itemReference matches a placeholder, or the variable with the element's number.
var itemReference = lazyregexp.New(`(^|[^$])\{[\pL\pN_#%./-]*\}|MW_INDEX`)

// readFanOutStep prepares a step that gets its items from another step. A command that refers to its item
// stays as typed, because stored key digests depend on its spelling.
func readFanOutStep(c *cli.Context, name string, spec *task.Spec) error {
	asArray := *spec
	asArray.Array = &task.Array{Count: 1}
	if err := asArray.Validate(); err != nil {
		return cmdline.Usagef(c, "%v", err)
	}
	switch {
	case spec.Handler != "" || itemReference().MatchString(spec.Shell+strings.Join(spec.Argv, " ")):
	case len(spec.Argv) > 0:
		return readEachFrom(c, spec)
	default:
		if line, err := values.FitShell(spec.Shell, []string{""}); err != nil {
			noteOnce("warning: step %s does not receive its item: %v", name, err)
		} else {
			spec.Shell = line
		}
	}
	warnValuesAsCode(*spec)
	return checkEachFrom(c)
}
