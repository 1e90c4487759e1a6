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

// readEachFrom prepares the command of a task that gets its items from another task or step.
func readEachFrom(c *cli.Context, spec *task.Spec) error {
	switch {
	case c.IsSet("array") || c.IsSet("each"):
		return cmdline.Usagef(c, oneArraySource)
	case isTyped(c, "max-fails"):
		return cmdline.Usagef(c, "--max-fails cannot be used with --each-from")
	}
	// Validate the command as an array. The master sets the real array when the items are known.
	err := applyArray(c, spec, task.Array{Count: 1}, workflow.ItemFields(*spec))
	spec.Array = nil
	return err
}
