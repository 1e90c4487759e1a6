package submitcmd

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/taskfile"
	"github.com/urfave/cli/v2"
)

// checkDefaults rejects a reference in the default of a parameter. A resume keeps the values of its run, so a
// derived value could not follow its source.
func checkDefaults(c *cli.Context, file *taskfile.File) error {
	for _, pair := range file.Params {
		if name, value, _ := strings.Cut(pair, "="); strings.Contains(value, "$(mw.params.") {
			return cmdline.Usagef(c, "the default of the parameter %s cannot refer to a parameter: combine the two under defaults, in env", name)
		}
	}
	return nil
}

// expandTask replaces $(mw.params.NAME) in a step, and prints the new warnings.
func (w *workflowFile) expandTask(c *cli.Context, t *taskfile.Task) error {
	x, field, shell := &w.params, "run", ""
	if t.IsScript {
		field = "script"
	}
	if v, ok := t.Value("shell"); ok {
		shell = x.Field(v.Field, v.Texts[0], "")
	}
	isFanOut := slices.ContainsFunc(t.After, func(l taskfile.Link) bool { return l.Field == "each-from" }) ||
		slices.ContainsFunc(t.Values, func(v taskfile.Value) bool { return slices.Contains([]string{"array", "each", "each-from"}, v.Field) })
	t.Shell, t.Argv, t.Payload = x.Command(field, t.Shell, shell, isFanOut), x.Arguments(t.Argv, isFanOut), x.JSON(field, t.Payload)
	t.Values = expandValues(x, t.Values, shell)
	return w.reportParams(c, w.name+": "+t.Name)
}

// expandValues returns a copy, because steps share the values of their defaults.
func expandValues(x *option.ParamExpander, values []taskfile.Value, shell string) []taskfile.Value {
	values = slices.Clone(values)
	for i, v := range values {
		values[i].Texts = make([]string, len(v.Texts))
		for k, text := range v.Texts {
			if v.IsJSON {
				values[i].Texts[k] = string(x.JSON(v.Field, json.RawMessage(text)))
			} else {
				values[i].Texts[k] = x.Field(v.Field, text, shell)
			}
		}
	}
	return values
}

// reportParams prints the warnings since its last call, and returns the error about a reference, if any.
func (w *workflowFile) reportParams(c *cli.Context, where string) error {
	for _, text := range w.params.Warnings[w.warned:] {
		noteOnce("warning: %s: %s", where, text)
	}
	w.warned = len(w.params.Warnings)
	if err := w.params.Err; err != nil {
		return cmdline.Usagef(c, "%s: %v", where, err)
	}
	return nil
}
