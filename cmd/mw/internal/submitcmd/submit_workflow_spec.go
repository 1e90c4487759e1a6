package submitcmd

import (
	"cmp"
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/condition"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/policy/taskfile"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

var (
	// topLevelFields lists the task fields that a workflow file can also set for the whole workflow.
	topLevelFields = option.Names(option.TopLevel)

	// workflowFlags lists the task flags that apply to the whole workflow if they accompany --file.
	workflowFlags = option.Names(option.TopLevel | option.WholeWorkflow)
)

// A workflowFile is a parsed workflow file, combined with the flags of the command line.
type workflowFile struct {
	name  string
	file  *taskfile.File
	tasks []fileTask
	spec  task.Spec    // has a plan, but no dependencies on existing tasks yet
	key   string       // the workflow's idempotency key, with the parameters inserted
	flags *cli.Context // the flags that apply to the whole workflow

	hashOnly    bool // the inputs get their digests, but are not uploaded
	isRecurring bool // the spec is for a schedule

	params option.ParamExpander
}

// isTyped reports whether a flag is on the command line, as opposed to set by its environment variable.
func isTyped(c *cli.Context, name string) bool {
	variable := "MW_" + cmdline.EnvName(strings.ReplaceAll(strings.TrimPrefix(c.Command.HelpName, "mw "), " ", "-")+"-"+name)
	return c.IsSet(name) && os.Getenv(variable) == ""
}

// checkFlagsWithFile rejects the arguments and flags that --file excludes. The allowed parameter lists
// the flags that the command accepts in addition to workflowFlags.
func checkFlagsWithFile(c *cli.Context, allowed ...string) error {
	if c.Args().Present() {
		return cmdline.Usagef(c, "unexpected argument %.60q: with --file, the commands come from the workflow file", c.Args().First())
	}
	for _, f := range c.Command.Flags {
		switch name := f.Names()[0]; {
		case !isTyped(c, name) || cmdline.IsGlobal(f) || slices.Contains(allowed, name) || slices.Contains(workflowFlags, name):
		case slices.Contains(invocationFlags, name):
			return cmdline.Usagef(c, "--%s cannot be used with --file", name)
		default:
			return cmdline.Usagef(c, "--%s cannot be used with --file; set it in the workflow file, on a task or under defaults", name)
		}
	}
	return nil
}

// readWorkflow reads the file that --file names.
func readWorkflow(c *cli.Context) (*workflowFile, error) {
	return readWorkflowFile(c, c.String("file"))
}

func readWorkflowFile(c *cli.Context, name string) (*workflowFile, error) {
	file, err := readFile(c, taskFormat(), name)
	if err != nil {
		return nil, err
	}
	return compileWorkflow(c, name, file)
}

// compileWorkflow combines a parsed file with the flags of c.
func compileWorkflow(c *cli.Context, name string, file *taskfile.File) (*workflowFile, error) {
	w, format := &workflowFile{name: name, file: file}, taskFormat()
	if err := checkDefaults(c, w.file); err != nil {
		return nil, err
	}
	params, err := readParams(c, w.file)
	if err != nil {
		return nil, err
	}
	w.params.Params = params
	c.Context = context.WithValue(c.Context, workflowFileKey{}, true)
	plan, cache := make([]task.Step, len(w.file.Tasks)), make(flagCache)
	w.tasks = make([]fileTask, 0, len(w.file.Tasks))
	for i, t := range w.file.Tasks {
		parsed, err := w.compileStep(c, t, cache)
		if err != nil {
			return nil, fileError(c, w.name, t, err)
		}
		w.tasks, plan[i] = append(w.tasks, parsed), parsed.step()
	}
	w.spec.Workflow = &task.Workflow{Params: params, Plan: plan}
	if err := w.readOptions(c, format); err != nil {
		return nil, err
	}
	if err := w.readScheduleFields(c); err != nil {
		return nil, err
	}
	w.warnUnusedShell()
	if err = w.spec.Validate(); err == nil {
		err = condition.CheckPlan(w.spec.Workflow)
	}
	if err != nil {
		return nil, cmdline.Usagef(c, "%s: %s", w.name, strings.ReplaceAll(err.Error(), "task: spec: ", ""))
	}
	return w, nil
}

// readOptions stores the settings of the whole workflow in w.spec. A flag overrides the file's field.
func (w *workflowFile) readOptions(c *cli.Context, format taskfile.Format) (err error) {
	values := slices.DeleteFunc(flagValues(c, format), func(v taskfile.Value) bool {
		return !slices.Contains(workflowFlags, v.Field) || !isTyped(c, v.Field)
	})
	w.dropOverridden(c)
	w.spec.Overrides = overridesOf(values, w.file.Values)
	for _, v := range w.file.Values {
		switch i := slices.IndexFunc(values, func(flag taskfile.Value) bool { return flag.Field == v.Field }); {
		case i < 0:
			values = append(values, v)
		case v.Field == "label" || v.Field == "secret": // The last value of each name applies.
			values[i].Texts = slices.Concat(v.Texts, values[i].Texts)
		}
	}
	values, given, err := w.parseTopLevel(c, values)
	if err != nil {
		return err
	}
	// Copy only what was given. An environment variable such as MW_SUBMIT_NAME applies to the steps.
	s := &w.spec
	if s.Key, s.Version = w.key, specVersion; w.name != fromStdin {
		s.Name = strings.ToValidUTF8(filepath.Base(w.name), "?")
	}
	for _, v := range values {
		switch v.Field {
		case "unique":
			if s.Key != "" {
				return cmdline.Usagef(c, "give the workflow a key or a unique key, not both")
			}
			s.Key, s.Unique = given.Key, true
		case "at", "in", "debounce", "successor":
			s.At, s.Delay, s.Debounce = given.At, given.Delay, given.Debounce
		case "secret", "optional-secret":
			s.Secrets, s.OptionalSecrets = given.Secrets, given.OptionalSecrets
		default:
			if field := option.Find(v.Field).Field; field.Name != "" {
				field.In(s).Set(field.In(&given))
			}
		}
	}
	if w.spec, err = w.prepare(c); err != nil {
		return cmdline.Usagef(c, "%s: %w", w.name, err)
	}
	return nil
}

// parseTopLevel inserts the parameters into the settings of the whole workflow, and sets w.key and w.flags. It returns
// the settings as values, and as the spec of a command. It also stores them in w.file for --dry-run, which prints the
// references as they were written.
func (w *workflowFile) parseTopLevel(c *cli.Context, values []taskfile.Value) (_ []taskfile.Value, given task.Spec, err error) {
	w.file.Values, w.file.Key = values, cmp.Or(c.String("key"), w.file.Key)
	in := w.params.Inserter(false)
	values, w.key = insertParams(in, values), in.Text("key", w.file.Key)
	if err := w.reportParams(c, w.name); err != nil {
		return nil, given, err
	}
	if w.flags, err = withFlags(c, values); err != nil {
		return nil, given, err
	}
	given, err = compileCommand(w.flags, task.Spec{Version: specVersion, Shell: "true"})
	return values, given, err
}

// warnUnusedShell warns about each "shell" field that affects no command line. Steps can share a field through
// defaults, so a field is identified by its position.
func (w *workflowFile) warnUnusedShell() {
	isHandled := make(map[taskfile.Place]bool)
	for _, t := range w.tasks {
		if v, ok := t.Value("shell"); ok && t.Shell != "" {
			isHandled[v.At] = true
		}
	}
	for _, t := range w.tasks {
		if v, ok := t.Value("shell"); ok && !isHandled[v.At] {
			isHandled[v.At] = true
			noteOnce("warning: %s:%d: shell has no effect, because %s has no command line; write run as a string", w.name, v.At.Line, t.Name)
		}
	}
}

// workflowFileKey is the context key that is set while a workflow file is parsed.
type workflowFileKey struct{}

// inWorkflowFile reports whether the flags come from a workflow file.
func inWorkflowFile(c *cli.Context) bool { return c.Context.Value(workflowFileKey{}) != nil }

// readParams combines the file's parameters with the --param flags, and stores the result in the file.
// It rejects a parameter that the file does not declare.
func readParams(c *cli.Context, file *taskfile.File) (map[string]string, error) {
	params, declared := make(map[string]string), make(map[string]bool)
	for _, pair := range file.Params {
		name, value, hasDefault := strings.Cut(pair, "=")
		if declared[name] = true; hasDefault {
			params[name] = value
		}
	}
	earlier, _ := c.Context.Value(earlierParamsKey{}).(map[string]string)
	maps.Copy(params, earlier)
	for _, pair := range c.StringSlice("param") {
		name, value, ok := strings.Cut(pair, "=")
		switch {
		case !ok:
			return nil, cmdline.Usagef(c, "--param: got %.60q, want NAME=VALUE", pair)
		case len(declared) == 0:
			return nil, cmdline.Usagef(c, "--param: the workflow has no parameter %.60q; declare it under params", name)
		case !declared[name]:
			return nil, cmdline.Usagef(c, "--param: the workflow has no parameter %.60q; it has %s", name, strings.Join(slices.Sorted(maps.Keys(declared)), ", "))
		}
		params[name] = value
	}
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		if _, ok := params[name]; !ok && c.Command.Name == "apply" {
			return nil, cmdline.Usagef(c, "the parameter %s has no default, which a schedule's file must give it", name)
		} else if !ok {
			return nil, cmdline.Usagef(c, "the parameter %s has no default: pass --param %[1]s=VALUE", name)
		}
	}
	file.Params = nil
	for _, name := range slices.Sorted(maps.Keys(params)) {
		file.Params = append(file.Params, name+"="+params[name])
	}
	return params, nil
}

// hasDependencies reports whether the values name tasks that already exist.
func hasDependencies(values []taskfile.Value) bool {
	return slices.ContainsFunc(values, func(v taskfile.Value) bool { return option.Find(v.Field).Type == option.Tasks })
}

// complete checks the inputs of the commands. It then adds the dependencies on existing tasks, the uploads and
// the identities of the working directories.
func (w *workflowFile) complete(c *cli.Context, client ops.Queue) error {
	if err := w.checkInputs(c); err != nil {
		return err
	}
	for i, t := range w.tasks {
		identifyDirectory(t.flags, &w.spec.Workflow.Plan[i].Spec)
		if !hasDependencies(t.Values) {
			continue
		}
		if err := resolveDependencies(t.flags, client, &w.spec.Workflow.Plan[i].Spec); err != nil {
			return fileError(c, w.name, t.Task, err)
		}
	}
	if hasDependencies(w.file.Values) {
		if err := resolveDependencies(w.flags, client, &w.spec); err != nil {
			return err
		}
	}
	if err := w.checkUpstreams(c, client); err != nil {
		return err
	}
	return w.uploadInputs(c, client)
}

// print implements --dry-run.
func (w *workflowFile) print(c *cli.Context) error {
	w.file.Values = slices.DeleteFunc(w.file.Values, func(v taskfile.Value) bool { return !slices.Contains(topLevelFields, v.Field) })
	if err := printFile(c, taskFormat(), w.file); err != nil {
		return err
	}
	for i, t := range w.tasks { // The notes go to stderr, because stdout is a workflow file.
		console.Notef("%s: %s", t.Name, describeInterpreter(t, w.spec.Workflow.Plan[i].Spec))
	}
	return nil
}

// describeInterpreter names the program that runs a step's command, with its options.
func describeInterpreter(t fileTask, prepared task.Spec) string {
	switch {
	case prepared.Handler != "":
		return "handler " + prepared.Handler
	case t.Shell == "":
		return "no shell"
	}
	return workflow.InterpreterText(prepared.RunWith)
}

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

// reportParams returns the error about a reference, if any.
func (w *workflowFile) reportParams(c *cli.Context, where string) error {
	if err := w.params.Err; err != nil {
		return cmdline.Usagef(c, "%s: %v", where, err)
	}
	return nil
}
