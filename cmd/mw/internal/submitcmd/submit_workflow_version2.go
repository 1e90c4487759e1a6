package submitcmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/policy/taskfile"
	"github.com/mwqueue/mw/internal/policy/unversioned"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

// specVersion is the [task.Spec].Version of a workflow, its steps and its hooks.
const specVersion = 2

// compileStep parses a step. Its fields mean the same as the flags of "mw submit", but its command stays
// as it was written.
func (w *workflowFile) compileStep(c *cli.Context, t taskfile.Task, cache flagCache) (ft fileTask, err error) {
	in := w.params.Inserter(isArrayStep(t))
	t.Argv, t.Payload, t.Values = in.List("run", t.Argv), in.JSON("run", t.Payload), insertParams(in, t.Values)
	if w.params.Err != nil {
		return ft, cmdline.Usagef(c, "%v", w.params.Err)
	}
	ft, stdin, err := newFileTask(c, t, cache)
	if err != nil {
		return ft, err
	}
	command := task.Spec{Version: specVersion, Shell: t.Shell, Argv: t.Argv, ItemFormat: t.ItemFormat, ItemIn: in.ItemIn}
	if ft.flags.IsSet("handler") {
		command.Handler, command.Payload = strings.TrimSpace(ft.flags.String("handler")), t.Payload
	}
	if ft.spec, err = compileCommand(ft.flags, command); err != nil {
		return ft, err
	}
	ft.complete(stdin)
	if undoes, isSet := t.Value("undoes"); isSet && len(undoes.Texts) == 0 && ft.spec.Finally { // No flag stands for an empty list.
		ft.spec.Teardown = &task.Teardown{UndoesNothing: true}
	}
	each, _ := t.Value("each")
	options, err := readArrayOptions(ft.flags, each.IsJSON)
	if err != nil {
		return ft, err
	}
	if hasLink(t, "each-from") {
		options.Values["each-from"] = []string{}
	}
	elements, err := option.ParseArray(options, &ft.spec)
	ft.elements = submit.Elements(elements)
	return ft, cmdline.AsUsage(c, cmp.Or(err, ft.spec.Validate()))
}

// compileCommand adds the flags of c to the command of a step or hook.
func compileCommand(c *cli.Context, command task.Spec) (spec task.Spec, err error) {
	if command.Dir, err = readDirectory(c); err != nil {
		return spec, err
	}
	return applyFlags(c, command)
}

// insertParams returns a copy, because steps share the values of their defaults.
func insertParams(in *option.Inserter, values []taskfile.Value) []taskfile.Value {
	values = slices.Clone(values)
	for i, v := range values {
		texts, kind := slices.Clone(v.Texts), fieldKinds[option.Find(v.Field).Type]
		if kind == taskfile.List && !v.IsJSON {
			values[i].Texts = in.List(v.Field, texts)
			continue
		}
		for k, text := range texts {
			switch name, value, hasValue := strings.Cut(text, "="); {
			case v.IsJSON:
				texts[k] = string(in.JSON(v.Field, json.RawMessage(text)))
			case kind != taskfile.Pairs:
				texts[k] = in.Text(v.Field, text)
			case hasValue:
				name, value = in.Pair(v.Field, strings.TrimSpace(name), value)
				texts[k] = name + "=" + value
			default:
				texts[k], _ = in.Pair(v.Field, name, "")
			}
		}
		values[i].Texts = texts
	}
	return values
}

// prepare applies [workflow.PrepareVersion2] to w.spec. It refuses a file that needs to state its version.
func (w *workflowFile) prepare(c *cli.Context) (task.Spec, error) {
	var hooks task.Spec
	hasHooks := func(s task.Spec) bool { return s.OnSuccess != nil || s.OnFailure != nil }
	if hasHooks(w.spec) || slices.ContainsFunc(w.tasks, func(t fileTask) bool { return hasHooks(t.spec) }) {
		values := insertParams(w.params.Inserter(false), w.file.HookDefaults)
		if w.params.Err != nil {
			return hooks, fmt.Errorf("defaults also apply to hooks, which have no item: %w", w.params.Err)
		}
		flags, err := withFlags(c, values)
		if err == nil {
			hooks, err = compileCommand(flags, task.Spec{Version: specVersion, Shell: "true"})
		}
		if err != nil {
			return hooks, err
		}
	}
	defaults := workflow.HookDefaults{Dir: hooks.Dir, Queue: hooks.Queue}
	var unconfirmed error
	if !w.file.StatesVersion {
		unconfirmed = w.checkUnversioned(defaults)
	}
	spec, err := workflow.PrepareVersion2(w.spec, defaults)
	return spec, cmp.Or(err, unconfirmed)
}

// checkUnversioned calls [unversioned.Check] with the fields that the plan does not have at this point.
func (w *workflowFile) checkUnversioned(defaults workflow.HookDefaults) error {
	spec, here := w.spec, ""
	spec.Workflow = &task.Workflow{Params: w.spec.Workflow.Params, Plan: slices.Clone(w.spec.Workflow.Plan)}
	for i, t := range w.tasks {
		s := &spec.Workflow.Plan[i].Spec
		if t.DropsInheritance {
			s.Inputs = &task.Inputs{Inherit: true}
		}
		if hasDependencies(t.Values) && len(s.After) == 0 {
			s.After = []task.After{{Task: task.Seq(0).TaskID()}}
		}
		if t.flags.Bool("here") {
			here = s.Dir
		}
	}
	return unversioned.Check(spec, defaults, here)
}

// splitItemInputs is like [splitInputs] for a step, whose spec lists the paths that refer to the item.
func splitItemInputs(spec *task.Spec, paths []string, in *task.Inputs, e submit.Elements) (shared, expanded []string, err error) {
	for i, path := range paths {
		if slices.Contains(spec.ItemIn, "input."+strconv.Itoa(i)) {
			in.ElementPaths = append(in.ElementPaths, path)
		} else {
			shared = append(shared, path)
		}
	}
	if len(in.ElementPaths) == 0 {
		return shared, nil, nil
	}
	template := task.Spec{Version: spec.Version, Array: spec.Array, Inputs: in}
	err = forEachElement(*spec.Array, e, func(position int, value json.RawMessage) error {
		filled, err := array.Fill(template, position, value)
		if err == nil {
			expanded = append(expanded, filled.Inputs.ElementPaths...)
		}
		return err
	})
	return shared, expanded, err
}
