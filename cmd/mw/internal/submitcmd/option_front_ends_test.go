package submitcmd

import (
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/api/server"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// settings maps options to their values, as typed after a flag.
type settings map[string]string

// A parsedTask is everything that a front end passes on to the queue.
type parsedTask struct {
	Spec     task.Spec
	Elements submit.Elements
	After    []ops.Dependency
	Inputs   []string `json:",omitempty"`
}

func (p parsedTask) String() string {
	for i := range p.After {
		p.After[i].Source = "" // Only error messages use it.
	}
	// Only the CLI requires workers that restore file metadata.
	p.Spec = p.Spec.WithoutFileMetadata()
	data, _ := json.Marshal(p) // a parsed task always has an encoding
	return string(data)
}

func (s settings) flags() (flags []string) {
	for name, value := range s {
		flags = append(flags, "--"+name+"="+value)
	}
	return flags
}

// someCommand reads its item, so that no front end appends the item.
const someCommand = "echo $MW_ITEM"

// someArgument is the argument of a handler.
const someArgument = "text"

// document returns the settings as a JSON object that is valid both as a request and as a step.
func (s settings) document() string {
	if s["handler"] != "" {
		return s.addedTo(map[string]any{"run": someArgument})
	}
	return s.addedTo(map[string]any{"run": someCommand})
}

// workflow returns a request or file for a workflow that has the settings at its top level.
func (s settings) workflow() string {
	return s.addedTo(map[string]any{"tasks": map[string]any{"step": map[string]string{"run": "echo"}}})
}

func (s settings) addedTo(fields map[string]any) string {
	for name, value := range s {
		switch option.Find(name).Type {
		case option.Number, option.Switch:
			fields[name] = json.RawMessage(value)
		case option.Pairs:
			k, v, _ := strings.Cut(value, "=")
			fields[name] = map[string]string{k: v}
		default:
			fields[name] = value
		}
	}
	data, _ := json.Marshal(fields) // an invalid example yields no document, which every front end refuses
	return string(data)
}

// runAction parses the arguments as those of the command, and calls action instead of running it.
func runAction(command *cli.Command, args []string, action cli.ActionFunc) error {
	command.Action = action
	return cmdline.NewApp(cmdline.Program{}, command).Run(append([]string{"mw", command.Name}, args...))
}

func fromFlags(_ *testing.T, s settings) (p parsedTask, err error) {
	args := append(s.flags(), someCommand)
	if s["handler"] != "" {
		args = append(s.flags(), `"`+someArgument+`"`)
	}
	err = runAction(SubmitCommand(), args, func(c *cli.Context) (err error) {
		if p.Spec, err = ParseSpec(c, append([]string{"mw", "submit"}, args...)); err != nil {
			return err
		}
		p.After, _ = parseDependencies(c) // ParseSpec has validated them.
		p.Inputs = c.StringSlice("input")
		p.Elements, err = readArray(c, &p.Spec)
		return err
	})
	return p, err
}

func writeWorkflow(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "w.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func workflowOf(t *testing.T, text string, flags ...string) (w *workflowFile, err error) {
	path := writeWorkflow(t, text)
	err = runAction(SubmitCommand(), append(flags, "--file", path), func(c *cli.Context) (err error) {
		if err = checkFlagsWithFile(c, "file", "key", "param"); err == nil {
			w, err = readWorkflow(c)
		}
		return err
	})
	return w, err
}

func fromFile(t *testing.T, s settings) (parsedTask, error) {
	w, err := workflowOf(t, "version: 2\ntasks: {step: "+s.document()+"}")
	if err != nil {
		return parsedTask{}, err
	}
	step := w.tasks[0]
	step.spec.Name = strings.TrimPrefix(step.spec.Name, "step")
	after, err := parseDependencies(step.flags)
	return parsedTask{step.spec, step.elements, after, step.flags.StringSlice("input")}, err
}

// withoutVersion removes the fields in which a step differs from the same single task.
func (p parsedTask) withoutVersion() parsedTask {
	p.Spec.Version = 0
	for _, hook := range []**task.Spec{&p.Spec.OnSuccess, &p.Spec.OnFailure} {
		if *hook != nil { // A step's hook gets its other settings from the workflow.
			*hook = &task.Spec{Shell: (*hook).Shell}
		}
	}
	return p
}

func fromJSON(_ *testing.T, s settings) (p parsedTask, err error) {
	var batch api.TaskOrBatch
	if err := api.DecodeStrict([]byte(s.document()), &batch); err != nil {
		return p, err
	}
	if p.After, _, err = server.ParseDependencies(batch[0], nil); err == nil {
		p.Spec, p.Elements, err = server.ParseSpec(batch[0])
	}
	return p, err
}

func wholeWorkflow(w *workflowFile, err error) (parsedTask, error) {
	if err != nil {
		return parsedTask{}, err
	}
	after, err := parseDependencies(w.flags)
	return parsedTask{Spec: w.spec, After: after}, err
}

func workflowFromFlags(t *testing.T, s settings) (parsedTask, error) {
	return wholeWorkflow(workflowOf(t, "tasks: {step: echo}", s.flags()...))
}

func workflowFromFile(t *testing.T, s settings) (parsedTask, error) {
	return wholeWorkflow(workflowOf(t, s.workflow()))
}

func workflowFromJSON(_ *testing.T, s settings) (p parsedTask, err error) {
	var w api.Workflow
	if err := api.DecodeStrict([]byte(s.workflow()), &w); err != nil {
		return p, err
	}
	if p.After, _, err = server.ParseDependencies(w.Options(), nil); err == nil {
		p.Spec, _, err = server.ParseSpec(w.Options())
	}
	return p, err
}

// fromCron parses the arguments of "mw cron add".
func fromCron(read func(*cli.Context, connector) (task.Spec, error), args ...string) (p parsedTask, err error) {
	err = runAction(cronAddCommand(), args, func(c *cli.Context) (err error) {
		p.Spec, err = read(c, func(*cli.Context, func(ops.Queue) error) error {
			p.Inputs = []string{"an upload"}
			return nil
		})
		return err
	})
	return p, err
}

func scheduleFromFlags(_ *testing.T, s settings) (parsedTask, error) {
	return fromCron(scheduledTask, append(s.flags(), `"echo"`)...)
}

func scheduleFromFile(t *testing.T, s settings) (parsedTask, error) {
	return fromCron(scheduledWorkflow, "--file", writeWorkflow(t, "version: 2\ntasks: {step: "+s.document()+"}"))
}

func scheduledWorkflowFromFlags(t *testing.T, s settings) (parsedTask, error) {
	return fromCron(scheduledWorkflow, append(s.flags(), "--file", writeWorkflow(t, "tasks: {step: echo}"))...)
}

func scheduledWorkflowFromFile(t *testing.T, s settings) (parsedTask, error) {
	return fromCron(scheduledWorkflow, "--file", writeWorkflow(t, s.workflow()))
}

func changesFromFlags(_ *testing.T, s settings) (p parsedTask, err error) {
	err = runAction(&cli.Command{Name: "retry", Flags: ChangeFlags()}, s.flags(), func(c *cli.Context) error {
		changes, err := ReadChanges(c)
		p.Spec = changes.Apply(p.Spec)
		return err
	})
	return p, err
}

func changesFromJSON(_ *testing.T, s settings) (parsedTask, error) {
	var changes retries.Changes
	err := api.DecodeStrict([]byte(s.addedTo(map[string]any{})), &changes)
	return parsedTask{Spec: changes.Apply(task.Spec{})}, err
}

// A frontEnd converts settings to a task.
type frontEnd func(*testing.T, settings) (parsedTask, error)

// A stage derives the task that runs from the task that was submitted.
type stage func(parsedTask) (parsedTask, error)

const someTask = "task-0000000001"

func asStep(p parsedTask) (parsedTask, error) {
	step := task.Step{Name: "step", Spec: p.Spec, Values: p.Elements.Values}
	w := task.Spec{Workflow: &task.Workflow{Plan: []task.Step{step}}}
	p.Spec = workflow.StepSpec(someTask, w, step, nil)
	return p, w.Validate()
}

func asScheduledRun(p parsedTask) (_ parsedTask, err error) {
	s := task.Schedule{Spec: task.Inline(workflow.Recurring(p.Spec, p.Elements.Values, p.Elements.Chosen).Encode())}
	p.Elements = submit.Elements{}
	p.Spec, err = task.ParseSpec(s.RunAt("nightly", time.Unix(0, 0)))
	return p, cmp.Or(s.Validate(), err)
}

func asRetry(p parsedTask) (parsedTask, error) {
	p.Spec = p.Spec.Again(someTask)
	return p, nil
}

// asHook makes the task the hook of another task, which stored specs allow.
func asHook(p parsedTask) (parsedTask, error) {
	hook, err := hookOf(parsedTask{Spec: task.Spec{Shell: "false", OnFailure: &p.Spec}})
	p.Spec = hook.Spec
	return p, err
}

// hookOf returns the hook that runs if the task fails.
func hookOf(p parsedTask) (parsedTask, error) {
	hook, err := task.ParseSpec(p.Spec.Hook(someTask, task.StatusFailed, 1, task.Attempt{}))
	return parsedTask{Spec: hook}, cmp.Or(p.Spec.Validate(), err)
}
