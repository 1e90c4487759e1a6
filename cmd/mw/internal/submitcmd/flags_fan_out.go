package submitcmd

import (
	"cmp"
	"encoding/json"
	"strings"
	"unicode/utf8"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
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

// itemReference matches a placeholder, or the variable with the element's number.
var itemReference = lazyregexp.New(`(^|[^$])\{[\pL\pN_#%./-]*\}|MW_INDEX`)

// readFanOutStep prepares a step that gets its items from another step. A command that refers to its item
// stays as typed, because stored key digests depend on its spelling.
func readFanOutStep(c *cli.Context, name string, spec *task.Spec) error {
	in, err := readOptions(c, isArrayOption)
	if err != nil {
		return err
	}
	in.Values["each-from"] = []string{}
	option.LimitFanOut(in, spec)
	asArray := *spec
	asArray.Array = &task.Array{Count: 1}
	if err := cmp.Or(option.CheckArray(in), asArray.Validate()); err != nil {
		return cmdline.Usagef(c, "%v", err)
	}
	switch {
	case spec.Handler != "" || itemReference().MatchString(spec.Shell+strings.Join(spec.Argv, " ")):
	case len(spec.Argv) > 0:
		_, err = option.ParseArray(in, spec)
	default:
		if line, err := option.FitShell(*spec, []string{""}); err != nil {
			noteOnce("warning: step %s does not receive its item: %v", name, err)
		} else {
			spec.Shell = line + spec.Shell[len(strings.TrimRight(spec.Shell, " \t\r\n")):] // for workflow.TrimItem
		}
	}
	warnValuesAsCode(*spec, func() bool { return true }) // The items are not known yet.
	return cmdline.AsUsage(c, err)
}
