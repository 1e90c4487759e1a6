package submitcmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/api/server"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// exampleSettings returns the settings of a kind of task with the option's prerequisites, without and with the option.
func exampleSettings(o option.Option, kind settings) (without, with settings) {
	needs := map[string][]string{
		"debounce": {"unique"}, "successor": {"unique"}, "max-delay": {"unique", "debounce"}, "max-mem": {"mem", "retries"},
		"after-each": {"array"}, "inherit-files": {"after"},
		"shell": {"on-failure"}, // For a handler, the shell applies only to hooks.
	}[o.Name]
	without = settings{}
	maps.Copy(without, kind)
	for _, name := range append(needs, o.Requires[:min(1, len(o.Requires))]...) {
		without[name] = option.Find(name).Example
	}
	with = maps.Clone(without)
	with[o.Name] = o.Example
	return without, with
}

// A cell holds a front end's results without and with an option.
type cell struct {
	option        option.Option
	without, with parsedTask
	baseErr, err  error
}

func newCell(t *testing.T, o option.Option, kind settings, parse frontEnd) cell {
	c := cell{option: o}
	without, with := exampleSettings(o, kind)
	c.without, c.baseErr = parse(t, without)
	c.with, c.err = parse(t, with)
	return c
}

func (c cell) after(next stage) cell {
	if c.baseErr == nil {
		c.without, c.baseErr = next(c.without)
	}
	if c.err == nil {
		c.with, c.err = next(c.with)
	}
	return c
}

// check requires either a refusal that names the option, or the expected effect on the task.
func (c cell) check(t *testing.T, where string, wantEffect bool) {
	t.Helper()
	synonym := map[string]string{"unique": "key", "nodes": "multi-node", "max-mem": "max_mem", "inherit-files": "input", "each": "array"}[c.option.Name]
	if c.option.Group == option.Hooks {
		synonym = "hook"
	}
	text := fmt.Sprint(c.err)
	if _, rest, ok := strings.Cut(text, "w.yaml"); ok { // The path contains the test's name, and thus the option.
		text = rest
	}
	switch {
	case c.err == nil:
		if got := c.with.String() != c.without.String(); got != wantEffect {
			t.Errorf("%s: the option has an effect: %t, want %t", where, got, wantEffect)
		}
	case c.baseErr != nil: // A prerequisite is refused, and has its own cell.
	case c.option.Type == option.Tasks && strings.Contains(text, "can depend only on"):
	case !strings.Contains(text, c.option.Name) && !strings.Contains(text, cmp.Or(synonym, c.option.Name)):
		t.Errorf("%s: the refusal does not name the option: %v", where, c.err)
	}
}

// Each option changes each kind of task or is refused, and all front ends that accept it build the same task.
func TestLongEveryOptionOnEveryKind(t *testing.T) {
	kinds := map[string]settings{"single": nil, "element": {"array": "1-3"}, "fan-out": {"each-from": "7"}, "handler": {"handler": "call"}}
	for _, o := range option.Table {
		t.Run(o.Name, func(t *testing.T) {
			if o.Is(option.WorkflowOnly) {
				checkStepOption(t, o, kinds)
				return
			}
			for name, kind := range kinds {
				checkKind(t, o, name, kind)
			}
			checkWorkflows(t, o)
			checkHooks(t, o)
			newCell(t, o, nil, changesFromFlags).check(t, "new value for a retry, flags", true)
			newCell(t, o, nil, changesFromJSON).check(t, "new value for a retry, JSON", true)
		})
	}
}

// checkStepOption checks an option that only steps have.
func checkStepOption(t *testing.T, o option.Option, kinds map[string]settings) {
	fromStep := func(t *testing.T, s settings) (parsedTask, error) {
		w, err := workflowOf(t, "version: 2\ntasks: {step: "+s.document()+", lock: ls}")
		if err != nil {
			return parsedTask{}, err
		}
		return parsedTask{Spec: w.spec.Workflow.Plan[0].Spec}, nil
	}
	for name, kind := range kinds {
		newCell(t, o, kind, fromStep).after(asRetry).check(t, name+", step", true)
		for front, parse := range singleTaskFrontEnds {
			if newCell(t, o, kind, parse).err == nil {
				t.Errorf("%s, %s: the option is accepted outside workflows", name, front)
			}
		}
	}
}

var frontEnds = map[string]frontEnd{"flags": fromFlags, "file": fromFile, "JSON": fromJSON}

var singleTaskFrontEnds = map[string]frontEnd{"flags": fromFlags, "JSON": fromJSON}

// checkKind checks a kind of task alone, and as a step, a hook, a retry and a scheduled run.
func checkKind(t *testing.T, o option.Option, name string, kind settings) {
	isFirstRunOnly := o.Field.Is(option.FirstRun) || slices.Contains([]string{"debounce", "max-delay", "successor"}, o.Name)
	var results []string
	for front, parse := range frontEnds {
		if front == "file" && o.Name == "shell" && name == "handler" { // The hooks of a step always run in bash.
			continue
		}
		c, where := newCell(t, o, kind, parse), name+", "+front
		c.check(t, where, true)
		c.after(asStep).check(t, "step, "+where, true)
		c.after(asHook).check(t, "hook, "+where, true)
		c.after(asRetry).check(t, "retried, "+where, !isFirstRunOnly)
		switch {
		case c.err == nil:
			results = append(results, c.with.withoutVersion().String())
		case front == "flags" && (o.Is(option.NoFlag) || o.Name == "stdin"): // The flag --stdin takes no text.
		case front == "JSON" && o.Is(option.Local):
		case front == "file" && strings.Contains(c.err.Error(), "whole workflow"):
		case kind == nil:
			t.Errorf("%s: %v", where, c.err)
		default:
			results = append(results, "refused")
		}
	}
	if len(slices.Compact(slices.Clone(results))) > 1 {
		t.Errorf("%s: the front ends disagree:\n%s", name, strings.Join(results, "\n"))
	}
	for front, parse := range map[string]frontEnd{"flags": scheduleFromFlags, "file": scheduleFromFile, "JSON": fromJSON} {
		hasEffect := front != "file" || o.Name != "shell" || name != "handler"
		newCell(t, o, kind, parse).after(asScheduledRun).check(t, "scheduled, "+name+", "+front, hasEffect)
	}
}

func checkWorkflows(t *testing.T, o option.Option) {
	for front, parse := range map[string]frontEnd{"flags": workflowFromFlags, "file": workflowFromFile, "JSON": workflowFromJSON} {
		c := newCell(t, o, nil, parse)
		if c.check(t, "workflow, "+front, true); c.err != nil && o.Is(option.TopLevel) {
			t.Errorf("workflow, %s: %v", front, c.err)
		}
	}
	scheduled := map[string]frontEnd{"flags": scheduledWorkflowFromFlags, "file": scheduledWorkflowFromFile, "JSON": workflowFromJSON}
	for front, parse := range scheduled {
		isOverridden := front == "file" && o.Name == "name" // The schedule's name replaces it, with a warning.
		newCell(t, o, nil, parse).after(asScheduledRun).check(t, "scheduled workflow, "+front, !isOverridden)
	}
}

// checkHooks checks that a hook inherits exactly the documented options, and cannot be given others.
func checkHooks(t *testing.T, o option.Option) {
	isInherited := slices.Contains([]string{"name", "queue", "label", "secret", "shell", "on-failure"}, o.Name)
	for front, parse := range singleTaskFrontEnds {
		newCell(t, o, settings{"on-failure": "echo $DB"}, parse).after(hookOf).check(t, "the task's hook, "+front, isInherited)
	}
	nested := `{"run": "false", "on-failure": ` + settings{o.Name: o.Example}.document() + "}"
	_, fileErr := workflowOf(t, "tasks: {step: "+nested+"}")
	for _, err := range []error{fileErr, api.DecodeStrict([]byte(nested), new(api.TaskOrBatch))} {
		if err == nil || !strings.Contains(err.Error(), "on-failure") {
			t.Errorf("a hook with its own options: got %v, want an error about on-failure", err)
		}
	}
}

func TestFileErrorKeepsFlagsInAdvice(t *testing.T) {
	_, err := fromFile(t, settings{"array": "1-2", "mem": "1G", "max-mem": "2G", "retries": "1"})
	if err == nil || !strings.Contains(err.Error(), "mw resume --mem") {
		t.Errorf("got %v", err)
	}
}

func TestNullValueIsOnlyForHandlers(t *testing.T) {
	values := []json.RawMessage{[]byte(`"a"`), []byte("null")}
	if _, _, err := server.ParseSpec(api.TaskRequest{Run: []byte(`"echo"`), Values: values}); err == nil || !strings.Contains(err.Error(), "value 2") {
		t.Errorf("command: got %v", err)
	}
	_, want, _ := workflow.Pack(values)
	if _, got, err := server.ParseSpec(api.TaskRequest{Handler: "call", Values: values}); err != nil || !reflect.DeepEqual(got.Values, want) {
		t.Errorf("handler: got %v, %v", got, err)
	}
}

func TestLeadingZerosAreDecimal(t *testing.T) {
	for text, want := range map[string]int64{"010": 10, "08": 8, "0x10": 16, "1_0": 10} {
		t.Setenv("MW_SUBMIT_RETRIES", text)
		flags, err1 := fromFlags(t, settings{"cpus": text, "gpus": text})
		quoted := settings{"cpus": strconv.Quote(text), "gpus": text}
		file, err2 := fromFile(t, quoted)
		request, err3 := fromJSON(t, quoted)
		if err := errors.Join(err1, err2, err3); err != nil || int64(flags.Spec.Retries) != want {
			t.Fatalf("%s: got %d retries, %v", text, flags.Spec.Retries, err)
		}
		for _, p := range []parsedTask{flags, file, request} {
			if !maps.Equal(p.Spec.Needs, task.Amounts{task.CPUs: want, task.GPUs: want}) {
				t.Errorf("%s: got %v, want %d", text, p.Spec.Needs, want)
			}
		}
	}
}

func TestFileKeepsSignalWithoutTimeLimit(t *testing.T) {
	if p, err := fromFile(t, settings{"signal": "USR1"}); err != nil || p.Spec.Signal == nil {
		t.Errorf("got %v, %v", p, err)
	}
}

func TestShortFlagsEqualLongFlags(t *testing.T) {
	for _, o := range option.Table {
		if o.Short == "" {
			continue
		}
		want, _ := fromFlags(t, settings{o.Name: o.Example})
		if got, err := fromFlags(t, settings{o.Short: o.Example}); err != nil || got.String() != want.String() {
			t.Errorf("-%s: got %v, %v, want %v", o.Short, got, err, want)
		}
		found := ""
		err := runAction(cronAddCommand(), settings{o.Short: o.Example}.flags(), func(c *cli.Context) error {
			found = firstTaskFlag(c)
			return nil
		})
		if err != nil || found != o.Name {
			t.Errorf("a change of a schedule's times ignores -%s: %v", o.Short, err)
		}
	}
}
