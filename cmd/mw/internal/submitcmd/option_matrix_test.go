package submitcmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/option"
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

// document returns the settings as a JSON object that is valid both as a request and as a step.
func (s settings) document() string {
	fields := map[string]any{"run": "echo"}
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
	args := append(s.flags(), "echo")
	if s["handler"] != "" {
		args = append(s.flags(), `"echo"`)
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

func workflowOf(t *testing.T, tasks string, flags ...string) (w *workflowFile, err error) {
	path := filepath.Join(t.TempDir(), "w.yaml")
	if err := os.WriteFile(path, []byte("tasks: "+tasks), 0o600); err != nil {
		t.Fatal(err)
	}
	err = runAction(SubmitCommand(), append(flags, "--file", path), func(c *cli.Context) (err error) {
		if err = checkFlagsWithFile(c, "file", "key"); err == nil {
			w, err = readWorkflow(c)
		}
		return err
	})
	return w, err
}

func fromFile(t *testing.T, s settings) (parsedTask, error) {
	w, err := workflowOf(t, "{step: "+s.document()+"}")
	if err != nil {
		return parsedTask{}, err
	}
	step := w.tasks[0]
	step.spec.Name = strings.TrimPrefix(step.spec.Name, "step")
	after, err := parseDependencies(step.flags)
	return parsedTask{step.spec, step.elements, after, step.flags.StringSlice("input")}, err
}

func fromJSON(_ *testing.T, s settings) (p parsedTask, err error) {
	var batch api.TaskOrBatch
	if err := json.Unmarshal([]byte(s.document()), &batch); err != nil {
		return p, err
	}
	if p.After, _, err = batch[0].Dependencies(nil); err == nil {
		p.Spec, p.Elements, err = batch[0].Spec()
	}
	return p, err
}

func forWorkflow(t *testing.T, s settings) (parsedTask, error) {
	w, err := workflowOf(t, "{step: echo}", s.flags()...)
	if err != nil {
		return parsedTask{}, err
	}
	after, err := parseDependencies(w.flags)
	return parsedTask{Spec: w.spec, After: after}, err
}

func forSchedule(_ *testing.T, s settings) (p parsedTask, err error) {
	err = runAction(cronAddCommand(), append(s.flags(), `"echo"`), func(c *cli.Context) (err error) {
		if p.Inputs = c.StringSlice("input"); len(p.Inputs) == 0 { // Uploading needs a cluster.
			p.Spec, err = scheduledTask(c)
		}
		return err
	})
	return p, err
}

// exampleSettings returns the settings of a kind of task with the option's prerequisites, without and with the option.
func exampleSettings(o option.Option, kind settings) (without, with settings) {
	needs := map[string][]string{
		"debounce": {"unique"}, "successor": {"unique"}, "max-delay": {"unique", "debounce"}, "max-mem": {"mem", "retries"},
		"after-each": {"array"},
		"shell":      {"on-failure"}, // For a handler, the shell applies only to hooks.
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

// Each option changes each kind of task or is refused, and all front ends that accept it build the same task.
func TestEveryOptionOnEveryKind(t *testing.T) {
	kinds := map[string]settings{"single": nil, "array": {"array": "1-3"}, "fan-out": {"each-from": "7"}, "handler": {"handler": "call"}}
	for _, o := range option.Table {
		t.Run(o.Name, func(t *testing.T) {
			effect := func(kind, front string, parse func(*testing.T, settings) (parsedTask, error)) (parsedTask, error) {
				without, with := exampleSettings(o, kinds[kind])
				got, err := parse(t, with)
				if base, _ := parse(t, without); err == nil && got.String() == base.String() {
					t.Errorf("%s, %s: the option is ignored", kind, front)
				}
				return got, err
			}
			_, _ = effect("single", "whole workflow", forWorkflow) // may be refused
			_, _ = effect("single", "schedule", forSchedule)
			for kind := range kinds {
				var results []string
				compare := func(front string, parse func(*testing.T, settings) (parsedTask, error)) {
					got, err := effect(kind, front, parse)
					switch {
					case err == nil:
						results = append(results, got.String())
						checkRerun(t, o.Field, got.Spec)
					case front == "step" && strings.Contains(err.Error(), "whole workflow"):
					case kind == "single":
						t.Errorf("%s: %v", front, err)
					default:
						t.Logf("%s, %s: %v", kind, front, err)
						results = append(results, "refused")
					}
				}
				compare("step", fromFile)
				if !o.Is(option.NoFlag) && o.Name != "stdin" { // The flag --stdin takes no text.
					compare("flags", fromFlags)
				}
				if !o.Is(option.Local) {
					compare("JSON", fromJSON)
				}
				if len(slices.Compact(slices.Clone(results))) > 1 {
					t.Errorf("%s: the front ends disagree:\n%s", kind, strings.Join(results, "\n"))
				}
			}
		})
	}
}

func checkRerun(t *testing.T, f option.Field, spec task.Spec) {
	t.Helper()
	isSet := func(s task.Spec) bool { return f.Name != "" && !reflect.ValueOf(s).FieldByName(f.Name).IsZero() }
	if kept := isSet(spec.Again("task-0000000001")); isSet(spec) && kept == f.Is(option.FirstRun) {
		t.Errorf("a rerun keeps %s: %t, which contradicts the table", f.Name, kept)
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

func TestStepReceivesItemsOfAnotherStep(t *testing.T) {
	for run, appended := range map[string]string{
		"echo load": " {}", "./load ${HOME}": " {}",
		"echo {name}\n": "", "echo {}\n": "", "name={name}; echo ${name}": "", "./load $MW_INDEX": "", "for i in 1; do ./load; done": "",
	} {
		w, err := workflowOf(t, fmt.Sprintf("{list: ls, load: {each-from: list, run: %q}}", run))
		if err != nil {
			t.Fatal(err)
		}
		if got, want := w.tasks[1].spec.Shell, run+appended; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
