package submitcmd

import (
	"encoding/json"
	"unicode/utf8"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/urfave/cli/v2"
)

// isFanOut reports whether --each or --each-from is set.
func isFanOut(c *cli.Context) bool { return c.IsSet("each") || c.IsSet("each-from") }

// readItems decodes the --each flags.
func readItems(c *cli.Context) (items []json.RawMessage, _ error) {
	for _, value := range c.StringSlice("each") {
		if !utf8.ValidString(value) {
			return nil, cmdline.Usagef(c, "--each %q is not valid UTF-8", value)
		}
		item, _ := json.Marshal(value) // a string always has an encoding
		items = append(items, item)
	}
	return items, nil
}
