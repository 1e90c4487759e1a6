package submitcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/policy/taskfile"
	"github.com/mwqueue/mw/internal/policy/unversioned"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// printTask implements --dry-run: it prints a workflow file that runs the task.
func printTask(c *cli.Context, spec task.Spec) error {
	format, file := taskFormat(), &taskfile.File{HookDefaults: hookDefaultsOf(spec)}
	add := func(name string, spec task.Spec) error {
		t, err := asFileTask(c, format, name, spec)
		file.Tasks = append(file.Tasks, t)
		return cmdline.AsUsage(c, err)
	}
	var err error
	switch {
	case spec.Shell == fromStdin:
		err = addLines(c, spec, add)
	case taskfile.CheckName(spec.Name) == nil:
		err = add(spec.Name, spec)
	default:
		err = add("task", spec)
	}
	if err != nil {
		return err
	}
	if spec.Debounce != nil {
		moveDebouncing(file)
	}
	file.StatesVersion = needsVersion(c, format, file)
	return printFile(c, format, file)
}

// addLines calls add with the task of each line of stdin.
func addLines(c *cli.Context, template task.Spec, add func(name string, spec task.Spec) error) error {
	for read, count := readLines(c.Context, os.Stdin), 0; ; {
		batch := nextBatch(c.Context, read)
		if c.Context.Err() != nil {
			return context.Cause(c.Context)
		}
		if batch.isEnd() {
			return nil
		}
		specs, err := batch.specs(template), batch.err
		if c.IsSet("handler") {
			specs, err = toHandlerCalls(strings.TrimSpace(c.String("handler")), specs, err)
		}
		if count+len(specs) > taskfile.MaxTasks {
			return cmdline.Usagef(c, "stdin has too many lines: a workflow file holds at most %d tasks", taskfile.MaxTasks)
		}
		if err != nil {
			return err
		}
		for _, spec := range specs {
			count++
			if err := add(fmt.Sprintf("line %d", count), spec); err != nil {
				return err
			}
		}
	}
}

// moveDebouncing moves the fields that only a whole workflow can have from a file's only step to its top level.
func moveDebouncing(file *taskfile.File) {
	step, own := &file.Tasks[0], []taskfile.Value(nil)
	for _, v := range step.Values {
		if slices.Contains([]string{"unique", "debounce", "max-delay", "successor"}, v.Field) {
			file.Values = append(file.Values, v)
		} else {
			own = append(own, v)
		}
	}
	step.Values = own
}

// needsVersion reports whether "mw submit --file" refuses the file unless it states its version.
func needsVersion(c *cli.Context, format taskfile.Format, file *taskfile.File) bool {
	data, err := format.Encode(file)
	if err == nil {
		file, err = format.Parse(data) // compileWorkflow changes its argument.
	}
	if err == nil {
		c, err = withFlags(c, nil)
	}
	if err == nil {
		_, err = compileWorkflow(c, fromStdin, file)
	}
	return errors.Is(err, unversioned.ErrUnconfirmed)
}

func printFile(c *cli.Context, format taskfile.Format, file *taskfile.File) error {
	data, err := format.Encode(file)
	if err == nil {
		_, err = c.App.Writer.Write(data)
	}
	return err
}

// hookDefaultsOf returns the defaults that give the hooks of a step the queue and the directory of a task's hooks.
func hookDefaultsOf(spec task.Spec) (defaults []taskfile.Value) {
	hasDir := func(hook *task.Spec) bool { return hook != nil && hook.Dir != "" }
	if hasDir(spec.OnSuccess) || hasDir(spec.OnFailure) {
		defaults = append(defaults, taskfile.Value{Field: "dir", Texts: []string{taskfile.Literal(spec.Dir)}})
	}
	if spec.Queue != "" && (spec.OnSuccess != nil || spec.OnFailure != nil) {
		defaults = append(defaults, taskfile.Value{Field: "queue", Texts: []string{spec.Queue}})
	}
	return defaults
}

// asFileTask returns a task as a self-contained step. Values that depend on the environment, the working directory or
// the current time are written out explicitly.
func asFileTask(c *cli.Context, format taskfile.Format, name string, spec task.Spec) (taskfile.Task, error) {
	form, err := taskfile.StepFormOf(spec, c.IsSet("each-from"))
	if err != nil {
		return taskfile.Task{}, err
	}
	t := taskfile.Task{Name: name, Shell: form.Shell, Argv: form.Argv, Payload: form.Payload, ItemFormat: form.ItemFormat}
	add := func(field string, texts ...string) {
		texts = slices.Clone(texts)
		for i, text := range texts {
			texts[i] = taskfile.Literal(text)
		}
		t.Values = append(t.Values, taskfile.Value{Field: field, Texts: texts})
	}
	values := flagValues(c, format)
	if spec.Delay > 0 && spec.Debounce == nil && hasDependencies(values) { // A step's delay starts after its dependencies.
		spec.At = time.Now().Add(time.Duration(spec.Delay) + time.Second)
	}
	for _, v := range values {
		switch isKey := slices.Contains([]string{"key", "key-for", "unique"}, v.Field); {
		case slices.Contains([]string{"name", "here", "dir", "env", "at", "stdin", "shell"}, v.Field):
		case isKey && spec.Key == "", v.Field == "in" && !spec.At.IsZero():
		case v.Field == "signal" && spec.Signal == nil: // a script's signal without a time limit
		case v.Field == "on-success", v.Field == "on-failure":
			hook := map[string]*task.Spec{"on-success": spec.OnSuccess, "on-failure": spec.OnFailure}[v.Field]
			t.Values = append(t.Values, taskfile.Value{Field: v.Field, Texts: []string{taskfile.HookForm(*hook)}})
		case v.Field == "input", v.Field == "outputs":
			if v.Texts, err = form.List(v.Texts); err != nil {
				return t, err
			}
			t.Values = append(t.Values, v)
		default:
			add(v.Field, v.Texts...)
		}
	}
	if spec.Name != name {
		add("name", spec.Name)
	}
	if spec.Dir != "" {
		add("dir", spec.Dir)
	}
	if len(spec.Env) > 0 {
		add("env", view.EnvLines(spec, true)...)
	}
	if !spec.At.IsZero() {
		add("at", spec.At.Format(time.RFC3339))
	}
	if len(spec.Stdin) > 0 {
		add("stdin", string(spec.Stdin))
	}
	return t, nil
}
