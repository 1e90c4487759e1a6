package submitcmd

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/taskfile"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// These are the context keys for the parameters and the [task.Overrides] of the run that a workflow file corrects.
type (
	earlierParamsKey    struct{}
	earlierOverridesKey struct{}
)

// ReadCorrection reads the file of "mw resume --file" like "mw submit --file", and uploads its inputs. The parameters
// and the flags of the given run override the file, as they did when the run was submitted.
func ReadCorrection(c *cli.Context, client ops.Queue, run task.Spec) (*task.Spec, error) {
	overrides := cmp.Or(run.Overrides, new(task.Overrides))
	var secrets []string
	for _, variable := range slices.Sorted(maps.Keys(overrides.Secrets)) {
		secrets = append(secrets, variable+"="+overrides.Secrets[variable])
	}
	c, err := withFlags(c, []taskfile.Value{
		{Field: "file", Texts: []string{c.String("file")}}, {Field: "param", Texts: c.StringSlice("param")}, {Field: "secret", Texts: secrets},
		{Field: "scratch", Texts: []string{strconv.FormatBool(c.Bool("scratch"))}},
	})
	if err != nil {
		return nil, err
	}
	c.Context = context.WithValue(c.Context, earlierParamsKey{}, run.Workflow.Params)
	c.Context = context.WithValue(c.Context, earlierOverridesKey{}, overrides)
	w, err := readWorkflow(c)
	if err != nil {
		return nil, err
	}
	return &w.spec, w.complete(c, client)
}

// isCorrection reports whether c reads the file of "mw resume --file".
func isCorrection(c *cli.Context) bool { return c.Context.Value(earlierOverridesKey{}) != nil }

// overridesOf returns the record of a workflow's flags that a later correction needs, or nil. The run itself keeps
// any other flag.
func overridesOf(flags, fields []taskfile.Value) *task.Overrides {
	var o task.Overrides
	for _, flag := range flags {
		field, isInFile := taskfile.Task{Values: fields}.Value(flag.Field)
		switch {
		case flag.Field == "secret":
			o.Secrets = make(map[string]string)
			for _, pair := range flag.Texts {
				variable, name, _ := strings.Cut(pair, "=")
				o.Secrets[variable] = cmp.Or(name, variable)
			}
		case flag.Field == "label":
			for _, pair := range flag.Texts {
				if slices.ContainsFunc(field.Texts, func(own string) bool { return pairName(own) == pairName(pair) }) {
					o.Labels = append(o.Labels, pairName(pair))
				}
			}
		case isInFile:
			o.Fields = append(o.Fields, flag.Field)
		}
	}
	if len(o.Secrets)+len(o.Labels)+len(o.Fields) == 0 {
		return nil
	}
	return &o
}

// dropOverridden removes the top-level fields of a corrected file that a flag of the run has replaced. The new run
// then keeps the flag's value.
func (w *workflowFile) dropOverridden(c *cli.Context) {
	o, ok := c.Context.Value(earlierOverridesKey{}).(*task.Overrides)
	if !ok {
		return
	}
	var kept []taskfile.Value
	for _, v := range w.file.Values {
		if v.Field == "label" {
			v.Texts = slices.DeleteFunc(slices.Clone(v.Texts), func(pair string) bool { return slices.Contains(o.Labels, pairName(pair)) })
		}
		// These fields have no effect on a resume, but are valid only together.
		isSubmitRule := slices.Contains([]string{"unique", "debounce", "max-delay", "successor"}, v.Field)
		if len(v.Texts) > 0 && !slices.Contains(o.Fields, v.Field) && !isSubmitRule {
			kept = append(kept, v)
		}
	}
	w.file.Values = kept
}

// pairName returns the NAME of a NAME=VALUE pair.
func pairName(pair string) string {
	name, _, _ := strings.Cut(pair, "=")
	return name
}
