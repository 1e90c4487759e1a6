package submitcmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/policy/taskfile"
	"github.com/mwqueue/mw/internal/syntax/shellinputs"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

// This file refuses a command that would run without something that it names, and that it would have in the
// submitter's shell: stdin, an exported variable or a local file.

// ScratchFlag returns the flag that waives the checks for a workflow file.
func ScratchFlag() cli.Flag {
	return &cli.BoolFlag{Name: "scratch", Usage: "submit the file's commands even if they name this shell's variables or local files that are not sent"}
}

// An inputCheck finds what the commands of one task lack.
type inputCheck struct {
	script   *batchScript      // or nil
	params   map[string]string // of the workflow
	uploads  []string          // the paths of --input and --transfer, with placeholders
	transfer bool
	fetchDir string

	declinesVariables bool // the user has chosen which variables are sent
	inFile            bool // the remedies are fields of a workflow file
	isHook            bool
	isEach            bool
	needsScratch      bool // a flag excludes --here
	hasDirectory      bool // the task does not use its scratch directory, so --scratch is no remedy

	stdin shellinputs.StdinUse // the highest use among the commands that have been checked

	completeGlobs map[string]bool // the globs that omittedMatch has accepted, which an array would otherwise expand for each element
}

func newInputCheck(c *cli.Context, spec task.Spec) *inputCheck {
	k := &inputCheck{
		script: scriptOf(c), uploads: uploadedPaths(c), transfer: c.Bool("transfer"), fetchDir: c.String("fetch"),
		declinesVariables: strings.EqualFold(c.String("export"), "NONE"), isEach: isEach(c),
		needsScratch: scratchFlag(c) != "", hasDirectory: spec.Dir != "",
	}
	if k.script != nil && k.script.job != nil {
		k.declinesVariables = !k.script.job.All && !k.script.job.Unsaid
	}
	return k
}

// checkInputs refuses a task or an array whose command or hooks would lack an input. If usesStdin is true, mw itself
// reads this process's stdin.
func checkInputs(c *cli.Context, spec task.Spec, e submit.Elements, usesStdin bool) error {
	if c.Bool("scratch") {
		return nil
	}
	k := newInputCheck(c, spec)
	if err := k.checkTask(spec, e); err != nil {
		return cmdline.AsUsage(c, err)
	}
	if usesStdin || !isStdinForCommand(k.stdin) {
		return nil
	}
	remedy, waiver := "add --stdin", "add --scratch"
	switch {
	case c.IsSet("handler"):
		remedy = `pass it as the JSON argument, as in "$(cat FILE)"`
	case k.script != nil || isSchedule(c):
		remedy = "have the command read a file"
	}
	if k.hasDirectory {
		waiver = "redirect it with < /dev/null"
	}
	return cmdline.Usagef(c, "stdin is redirected, but it is not sent with the task: %s; if it is not needed, %s", remedy, waiver)
}

// checkInputs refuses a workflow whose steps or hooks would lack an input.
func (w *workflowFile) checkInputs(c *cli.Context) error {
	if c.Bool("scratch") {
		return nil
	}
	for i, t := range w.tasks {
		spec := w.spec.Workflow.Plan[i].Spec
		k := newInputCheck(t.flags, spec)
		k.params, k.inFile, k.hasDirectory = w.spec.Workflow.Params, true, false
		err := k.checkTask(spec, t.elements)
		if err == nil && k.stdin == shellinputs.ReadsStdin && w.lacksStdin(t) {
			err = errors.New(`stdin is redirected, but it is not sent with the step: add a "stdin" field, or have the command read a file; if it is not needed, add --scratch`)
		}
		if err != nil {
			return cmdline.Usagef(c, "%s", withFileName(w.name, &taskfile.Error{Place: t.At, Text: t.Name + ": " + err.Error()}))
		}
	}
	if err := (&inputCheck{inFile: true}).checkHooks(w.spec); err != nil {
		return cmdline.Usagef(c, "%s: %v", w.name, err)
	}
	return nil
}

// lacksStdin reports whether this process's stdin is meant for a step that reads its stdin.
func (w *workflowFile) lacksStdin(t fileTask) bool {
	hasField := slices.ContainsFunc(t.Values, func(v taskfile.Value) bool { return v.Field == "stdin" })
	isWorkflow := w.name == fromStdin || isSameFile(w.name, "/dev/stdin")
	return !hasField && !isWorkflow && isStdinForCommand(shellinputs.ReadsStdin)
}

// lineCheck returns the check for the commands that "mw submit -" reads, which share the template's flags.
func lineCheck(c *cli.Context, template task.Spec) func([]task.Spec) error {
	if c.Bool("scratch") || c.IsSet("handler") {
		return func([]task.Spec) error { return nil }
	}
	k := newInputCheck(c, template)
	files := k.scratchFiles(k.uploads, nil)
	return func(specs []task.Spec) error {
		for _, spec := range specs {
			if err := k.checkCommand(spec, files); err != nil {
				return cmdline.Usagef(c, "%.60q: %v", spec.Shell, err)
			}
		}
		return nil
	}
}

func (k *inputCheck) checkTask(spec task.Spec, e submit.Elements) (err error) {
	switch {
	case spec.Handler != "":
		k.stdin = shellinputs.MayReadStdin
	case spec.Array != nil:
		err = k.checkElements(spec, e)
	default:
		err = k.checkCommand(spec, k.scratchFiles(k.uploads, nil))
	}
	return cmp.Or(err, k.checkHooks(spec))
}

func (k *inputCheck) checkHooks(spec task.Spec) error {
	hooks := inputCheck{params: k.params, inFile: k.inFile, hasDirectory: k.hasDirectory, isHook: true}
	for _, hook := range []*task.Spec{spec.OnSuccess, spec.OnFailure} {
		if hook == nil || hook.Handler != "" {
			continue
		}
		if err := hooks.checkCommand(*hook, nil); err != nil {
			return err
		}
	}
	return nil
}

// fullyCheckedElements is the number of an array's first elements whose commands are always checked. A later element is
// checked only if its value names a variable or a local file, which keeps the submit of a large array fast.
const fullyCheckedElements = 100

var errChecked = errors.New("no further element needs a check")

func (k *inputCheck) checkElements(spec task.Spec, e submit.Elements) error {
	var shared []string
	var patterns task.Inputs
	checked, namesLocalFile := 0, k.localFileFilter()
	err := forEachElement(*spec.Array, e, func(position int, value json.RawMessage) (err error) {
		switch checked++; {
		case checked == 1:
			first := submit.Elements{Values: e.Values, Chosen: []array.Range{{First: position, Last: position}}}
			if shared, _, err = splitInputs(&spec, k.uploads, &patterns, first); err != nil {
				return errChecked // The upload reports the error.
			}
		case checked <= fullyCheckedElements:
		case value == nil:
			return errChecked
		case !bytes.Contains(value, []byte("$")) && (spec.Dir != "" || k.transfer || !namesLocalFile(value)):
			return nil
		}
		filled, err := array.Fill(spec, position, value)
		own, pathsErr := elementPaths(spec, patterns.ElementPaths, position, value)
		if err != nil || pathsErr != nil {
			return nil // The element fails on its worker.
		}
		return k.checkCommand(filled, k.scratchFiles(shared, own))
	})
	if errors.Is(err, errChecked) {
		return nil
	}
	return err
}

// elementPaths returns the paths that one element uploads for itself.
func elementPaths(spec task.Spec, patterns []string, position int, value json.RawMessage) ([]string, error) {
	if len(patterns) == 0 {
		return nil, nil
	}
	if spec.Version < 2 {
		filled, err := array.Fill(task.Spec{Array: spec.Array, Argv: patterns}, position, value)
		return filled.Argv, err
	}
	template := task.Spec{Version: spec.Version, Array: spec.Array, Inputs: &task.Inputs{ElementPaths: patterns}}
	filled, err := array.Fill(template, position, value)
	if err != nil {
		return nil, err
	}
	return filled.Inputs.ElementPaths, nil
}

// checkCommand checks the command of a task, an element or a hook, which receives the given files.
func (k *inputCheck) checkCommand(spec task.Spec, files []scratchFile) error {
	in := shellinputs.Of(k.command(spec))
	k.stdin = max(k.stdin, in.Stdin)
	if err := k.checkVariables(spec, in.Variables); err != nil || spec.Dir != "" {
		return err
	}
	return k.checkPaths(spec, in, files)
}

func (k *inputCheck) command(spec task.Spec) shellinputs.Command {
	command := shellinputs.Command{Text: spec.Shell, Argv: spec.Argv, Interpreter: spec.RunWith, IsStrict: spec.Version >= 2, Env: spec.Env}
	if spec.Interpreter != "" {
		command.Interpreter = []string{spec.Interpreter}
	}
	if k.script != nil {
		command.Text, command.Interpreter = string(k.script.Text), k.script.Interpreter
		command.Argv, command.Arguments = nil, spec.Argv[min(len(k.script.Argv(nil)), len(spec.Argv)):]
	}
	if len(k.params) > 0 {
		command.Env = maps.Clone(k.params)
		maps.Copy(command.Env, spec.Env)
	}
	command.ReadFile = func(name string) (string, bool) {
		if here, _ := os.Getwd(); !filepath.IsLocal(name) || spec.Dir != "" && spec.Dir != here {
			return "", false // The worker has its own file.
		}
		return readSourcedFile(name)
	}
	return command
}

// readSourcedFile returns the text of a regular file that is small enough to analyze.
func readSourcedFile(name string) (text string, ok bool) {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() || info.Size() > task.MaxStdin {
		return "", false
	}
	data, err := os.ReadFile(name)
	return string(data), err == nil
}

// workerVariables matches the variables that the worker, the shell or a scheduler sets, or that describe a login
// session. A command that reads such a variable means the value on the worker.
var workerVariables = lazyregexp.New(`^(_|PATH|HOME|USER|LOGNAME|SHELL|TMPDIR|PWD|OLDPWD|SHLVL|HOSTNAME|HOSTTYPE|OSTYPE|E?UID|IFS|LANG|TERM|DISPLAY|` +
	`TRACEPARENT|TRACESTATE|(CUDA|ROCR)_VISIBLE_DEVICES|PARALLEL_(SEQ|JOBSLOT)|SSH_(AUTH_SOCK|CLIENT|CONNECTION|TTY)|` +
	`XDG_RUNTIME_DIR|(MW|SLURM|PBS|LSB|XDG_SESSION|LC|BASH)_\w+)$`)

func (k *inputCheck) checkVariables(spec task.Spec, names []string) error {
	names = slices.DeleteFunc(names, func(name string) bool {
		_, isSecret := spec.Secrets[name]
		isThreadCount := spec.Needs[task.CPUs] > 0 && slices.Contains(step.ThreadVariables, name)
		return os.Getenv(name) == "" || isSecret || isThreadCount || workerVariables().MatchString(name)
	})
	if len(names) == 0 || k.declinesVariables {
		return nil
	}
	name := names[0]
	isSecret := isSecret(name, os.Getenv(name))
	var remedy string
	switch {
	case k.isHook && k.inFile:
		remedy = "declare it under params or secret"
	case k.isHook && isSecret:
		remedy = "add --secret " + name
	case k.isHook:
		remedy = "write its value into the hook"
	case k.inFile && isSecret:
		remedy = fmt.Sprintf(`add "secret: [%s]", or "env: [%[1]s]" to store its value unencrypted`, name)
	case k.inFile:
		remedy = fmt.Sprintf(`add "env: [%s]", or declare it under params`, name)
	case isSecret:
		remedy = fmt.Sprintf("add --secret %s, or --env %[1]s to store its value unencrypted", name)
	default:
		remedy = "add --env " + name
	}
	waiver := "if it is not needed or the workers set it, add --scratch"
	switch {
	case k.hasDirectory && k.isHook:
		waiver = fmt.Sprintf(`if it is not needed or the workers set it, run "env -u %s mw …"`, name)
	case k.hasDirectory:
		waiver = fmt.Sprintf(`if it is not needed, add --env %s=; if the workers set it, run "env -u %[1]s mw …"`, name)
	}
	return fmt.Errorf("%s reads $%s%s, which is set in this shell but is not sent: %s; %s", k.subject(), name, likewise(names), remedy, waiver)
}

func (k *inputCheck) subject() string {
	switch {
	case k.isHook:
		return "the hook"
	case k.script != nil:
		return k.script.Name
	}
	return "the command"
}

// likewise returns a suffix that names the variables after the first, or "" if there are none.
func likewise(names []string) string {
	if len(names) == 1 {
		return ""
	}
	return " (likewise $" + console.Abbreviate(strings.Join(names[1:], ", $"), 200) + ")"
}
