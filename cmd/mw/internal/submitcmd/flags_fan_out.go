package submitcmd

import (
	"encoding/json"
	"unicode/utf8"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// fanOutFlags returns the flags that make a task an array of values.
func fanOutFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringSliceFlag{Category: arrayCategory, Name: "each", KeepSpace: true, Usage: "submit a job array with an element for `VALUE`, which replaces {}; repeatable"},
		&cli.StringSliceFlag{Category: arrayCategory, Name: "each-from", Usage: "after `TASK` has succeeded, run once for each item in its result: each line, or each entry of a JSON array; the item replaces {}"},
	}
}

// isFanOut reports whether --each or --each-from is set.
func isFanOut(c *cli.Context) bool { return c.IsSet("each") || c.IsSet("each-from") }

// readFanOut parses --each or --each-from into spec, and returns the values that are known.
func readFanOut(c *cli.Context, spec *task.Spec) (e submit.Elements, err error) {
	switch {
	case c.IsSet("array") || c.IsSet("each") && c.IsSet("each-from"):
		return e, cmdline.Usagef(c, "give only one of --array, --each and --each-from")
	case spec.Shell == fromStdin || c.Bool("follow"):
		return e, cmdline.Usagef(c, "--each and --each-from cannot be used with --follow or with - (one task per line)")
	case c.IsSet("each-from") && isTyped(c, "max-fails"):
		return e, cmdline.Usagef(c, "--max-fails cannot be used with --each-from")
	case c.IsSet("each-from"):
		// Validate the command as an array. The master sets the real array when the items are known.
		err := applyArray(c, spec, task.Array{Count: 1}, workflow.ItemFields(*spec))
		spec.Array = nil
		return e, err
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
