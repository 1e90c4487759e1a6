package submitcmd

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/policy/taskfile"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// expandTask replaces $(mw.params.NAME) in a step, and prints the new warnings.
func (w *workflowFile) expandTask(c *cli.Context, t *taskfile.Task) error {
	x, field, shell := &w.params, "run", ""
	if t.IsScript {
		field = "script"
	}
	if v, ok := t.Value("shell"); ok {
		shell = x.Field(v.Field, v.Texts[0], "")
	}
	isFanOut := isArrayStep(*t)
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

// parseTask parses a step of version 1 by treating its fields as flags of "mw submit".
func parseTask(c *cli.Context, t taskfile.Task, cache flagCache) (fileTask, error) {
	ft, stdin, err := newFileTask(c, t, cache)
	if err != nil {
		return ft, err
	}
	words := append([]string{"--"}, t.Argv...)
	if t.Shell != "" {
		words = []string{"", t.Shell}
	} else if t.Payload != nil {
		words = append(words, string(t.Payload))
	}
	if ft.spec, err = parseSpecArgs(ft.flags, words, words[1:]); err != nil {
		return ft, err
	}
	ft.complete(stdin)
	fansOut := hasLink(t, "each-from")
	use := option.ScriptUse{IsScript: t.IsScript, HasItems: fansOut || isFanOut(ft.flags), HasNumbers: ft.flags.IsSet("array")}
	if err := option.ApplyScript(&ft.spec, use); err != nil {
		return ft, cmdline.AsUsage(c, err)
	}
	if fansOut {
		err = readFanOutStep(ft.flags, t.Name, &ft.spec)
	} else {
		each, _ := t.Value("each")
		ft.elements, err = readArrayOf(ft.flags, &ft.spec, each.IsJSON)
	}
	secrets, _ := t.Value("secret")
	for _, pair := range secrets.Texts[:secrets.FromDefaults] {
		workflow.InheritSecrets(&ft.spec, []string{pairName(pair)})
	}
	return ft, cmp.Or(err, ft.spec.Validate())
}

// runHooksHere gives the workflow's hooks the current directory, if any step has the field "here".
func (w *workflowFile) runHooksHere(given task.Spec) {
	i := slices.IndexFunc(w.tasks, func(t fileTask) bool { return t.flags.Bool("here") })
	for _, hook := range []*task.Spec{given.OnSuccess, given.OnFailure} {
		if hook != nil && i >= 0 {
			hook.Dir = w.tasks[i].typed.Dir
		}
	}
}
