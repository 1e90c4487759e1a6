package task

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// WordWorkflow is the capability of masters to run workflows and fan-outs and to add jitter, and of
// workers to set the environment variables of steps and scheduled tasks.
const WordWorkflow = "workflow"

// MaxSteps is the maximum number of steps in a workflow.
const MaxSteps = 10_000

// Workflow turns a task into a workflow: a set of steps with one ID and one final state. No worker
// runs the workflow itself. The master starts its steps when the workflow's own dependencies are met,
// and ends the workflow when all steps have finished.
type Workflow struct {
	// Params holds the parameters. Steps and hooks receive each as an environment variable.
	Params map[string]string `json:"params,omitempty"`

	// Inserted names the parameters whose values have been copied into fields of a schedule's workflow. A single
	// run cannot override them.
	Inserted []string `json:"inserted,omitempty"`

	// Plan lists the steps that the master must create. A client that creates the steps itself stores
	// the workflow without a plan. There can be [MaxSteps] steps.
	Plan []Step `json:"plan,omitempty"`

	// Digest is a hash of a plan that is not stored. It lets a submit with an idempotency key detect
	// that the key was used for different steps. In a resumed run of a schedule, it identifies the schedule's
	// definition on which the run is based.
	Digest string `json:"digest,omitempty"`
}

// A Step is a task of a workflow, before the task is created.
type Step struct {
	Name string `json:"name"` // the step's name, which is unique in the plan

	// Spec has no key, and its dependencies may refer only to existing tasks. The master adds [Spec].Step,
	// [Spec].StepOf and [Spec].HeldWith, and copies the workflow's owner and scheduled time.
	Spec Spec `json:"spec"`

	After []StepAfter `json:"after,omitempty"` // dependencies on other steps

	// Values holds the data of the values znodes, if the step is an array with values.
	Values [][]byte `json:"values,omitempty"`

	// Chosen holds the first and last position of each range of an array's elements that runs. Default: all.
	Chosen [][2]int `json:"chosen,omitempty"`
}

// A StepAfter is like [After], but refers to a step by its index in the plan.
type StepAfter struct {
	Step int    `json:"step"`           // the dependency's index in the plan
	If   Ending `json:"if,omitempty"`   // the required outcome, as in a dependency
	Each Each   `json:"each,omitempty"` // makes a fan-out or an element-wise dependency

	OrderOnly bool `json:"order_only,omitempty"` // hides the step's result, files and state, as in a dependency
}

// Each makes a dependency apply to each element of the dependent.
type Each string

const (
	// EachItem is a fan-out: the master turns the dependent into an array, with one element for each
	// item in the dependency's result.
	EachItem Each = "item"

	// EachElement makes each element of an array wait for the element with the same number in the
	// dependency, instead of for the whole dependency.
	EachElement Each = "element"
)

// Source returns the dependency that has the given Each value, or "" if there is none.
func (s Spec) Source(each Each) ID {
	for _, a := range s.After {
		if a.Each == each {
			return a.Task
		}
	}
	return ""
}

// AwaitsItems reports whether the task is a fan-out that the master has not turned into an array yet.
func (s Spec) AwaitsItems() bool { return s.Array == nil && s.Source(EachItem) != "" }

// workflowVariables lists the environment variables that only workers with WordWorkflow set.
var workflowVariables = []string{"MW_STEPS", "MW_WORKFLOW_ID", "MW_SCHEDULED_TIME"}

// needsWorkflows reports whether the spec requires WordWorkflow. An ordinary step does not.
// Stored key digests cover the requirements, so this rule must not change.
func (s *Spec) needsWorkflows() bool {
	if s.Version >= 2 {
		return true
	}
	mentions := func(text string) bool {
		return strings.Contains(text, "MW_") && slices.ContainsFunc(workflowVariables, func(name string) bool { return strings.Contains(text, name) })
	}
	return s.Workflow != nil || s.AwaitsItems() || s.Source(EachElement) != "" ||
		mentions(s.Shell) || slices.ContainsFunc(s.Argv, mentions) || mentions(string(s.Stdin))
}

// WithParams returns a copy of the spec in which the command and its hooks have the parameters as
// environment variables.
func (s Spec) WithParams(params map[string]string) Spec {
	if len(params) == 0 {
		return s
	}
	if s.Workflow == nil {
		env := make(map[string]string, len(s.Env)+len(params))
		maps.Copy(env, s.Env)
		maps.Copy(env, params)
		s.Env = env
	}
	for _, hook := range []**Spec{&s.OnSuccess, &s.OnFailure} {
		if *hook != nil {
			*hook = new((*hook).WithParams(params))
		}
	}
	return s
}

// CheckParam returns an error if name is not a valid name for a workflow parameter.
func CheckParam(name string) error {
	isInvalid := func(r rune) bool {
		return r != '_' && !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9')
	}
	switch {
	case name == "" || strings.ContainsFunc(name, isInvalid) || '0' <= name[0] && name[0] <= '9':
		return fmt.Errorf("invalid parameter name %.40q: use letters, digits and _, and do not start with a digit", name)
	case strings.HasPrefix(name, "MW_"):
		return fmt.Errorf("invalid parameter name %.40q: the prefix MW_ is reserved", name)
	}
	return nil
}

// validateEach checks the Each fields of the dependencies.
func (s *Spec) validateEach() error {
	count := make(map[Each]int)
	for _, a := range s.After {
		switch count[a.Each]++; {
		case a.Each == "":
		case a.Each != EachItem && a.Each != EachElement:
			return fmt.Errorf(`task: spec: after: the field "each" is %.40q, want %q or %q`, string(a.Each), EachItem, EachElement)
		case cmp.Or(a.If, IfDone) != IfDone || s.Workflow != nil:
			return errors.New(`task: spec: after: "each" is valid only for a command or handler, with the condition "done"`)
		case count[a.Each] > 1:
			return fmt.Errorf("task: spec: a task can run for each %s of only one dependency", a.Each)
		}
	}
	switch {
	case count[EachElement] > 0 && s.Array == nil && count[EachItem] == 0:
		return errors.New("task: spec: only an array can depend on each element of another array")
	case count[EachItem] > 0 && s.Retries > MaxArrayRetries:
		return fmt.Errorf("task: spec: %d retries requested, but an array allows at most %d", s.Retries, MaxArrayRetries)
	}
	return nil
}

func (s *Spec) validateWorkflow() error {
	if _, ok := ParseSeq(string(s.StepOf)); s.StepOf != "" && !ok {
		return fmt.Errorf("task: spec: step_of: %.40q is not a task ID: want task-0000000042", string(s.StepOf))
	}
	for _, hook := range []*Spec{s.OnSuccess, s.OnFailure} {
		if hook != nil && (hook.Workflow != nil || hook.AwaitsItems()) {
			return errors.New("task: spec: a hook cannot be a workflow or a fan-out: let the hook's command submit it")
		}
	}
	w := s.Workflow
	switch {
	case w == nil && len(s.After) == 0:
		return nil
	case w == nil:
		return s.validateEach()
	case s.Array != nil || s.Retries > 0 || s.Timeout > 0 || len(s.Needs)+len(s.On)+len(s.Env) > 0:
		return errors.New("task: spec: a workflow cannot have array, retries, timeout, needs, on or env: set them on its steps")
	case len(w.Plan) > MaxSteps:
		return fmt.Errorf("task: spec: the workflow has %d steps, but at most %d are allowed", len(w.Plan), MaxSteps)
	}
	if size := w.copiedParamBytes(); size > maxCopiedParamBytes {
		return fmt.Errorf("task: spec: the parameters take %d MiB in all steps together, but at most %d MiB are allowed: pass large values in a file", size>>20, maxCopiedParamBytes>>20)
	}
	for _, name := range sortedNames(w.Params) {
		if err := CheckParam(name); err != nil {
			return fmt.Errorf("task: spec: %w", err)
		}
		if err := checkText(w.Params[name]); err != nil {
			return err
		}
	}
	names := make(map[string]bool, len(w.Plan))
	for _, step := range w.Plan {
		if names[step.Name] || step.Name == "" {
			return fmt.Errorf("task: spec: the step name %.40q is empty or is used twice", step.Name)
		}
		names[step.Name] = true
		step.Spec = step.Spec.WithLabels(s.Labels)
		if err := step.validate(w); err != nil {
			return fmt.Errorf("step %.60s: %w", step.Name, err)
		}
	}
	_, err := w.Levels()
	return cmp.Or(err, s.validateEach())
}

// maxCopiedParamBytes limits [Workflow.copiedParamBytes]. Without it, a small spec could expand to
// gigabytes in a master.
const maxCopiedParamBytes = 32 << 20

// copiedParamBytes estimates the memory for the copies of the parameters in all steps and their hooks.
func (w *Workflow) copiedParamBytes() (total int64) {
	const entryOverhead = 48
	var size int64
	for name, value := range w.Params {
		size += int64(len(name) + len(value) + entryOverhead)
	}
	var add func(*Spec)
	add = func(s *Spec) {
		if s != nil {
			total += size
			add(s.OnSuccess)
			add(s.OnFailure)
		}
	}
	for i := range w.Plan {
		add(&w.Plan[i].Spec)
	}
	return total
}

func (s Step) validate(w *Workflow) error {
	spec := s.Spec.WithParams(w.Params)
	spec.After = slices.Clip(spec.After)
	for _, a := range s.After {
		if a.Step < 0 || a.Step >= len(w.Plan) {
			return fmt.Errorf("task: spec: after: there is no step %d", a.Step)
		}
		switch source := w.Plan[a.Step]; {
		case a.Each == EachItem && source.isArray():
			return fmt.Errorf("task: spec: the items must come from a single task, but %.60s is an array", source.Name)
		case a.Each == EachElement && !source.isArray():
			return fmt.Errorf("task: spec: %.60s is not an array, so it has no elements to depend on", source.Name)
		}
		spec.After = append(spec.After, After{Task: Seq(0).TaskID(), If: a.If, Each: a.Each})
	}
	if spec.Control != "" || spec.Workflow != nil {
		return errors.New("task: spec: a step must be a command or a handler")
	}
	if spec.Debounce != nil {
		return errors.New("task: spec: a step cannot be debounced: set debounce or successor on the whole workflow")
	}
	shape := cmp.Or(spec.Array, &Array{})
	next := 0
	for _, r := range s.Chosen {
		if r[0] < next || r[1] < r[0] || r[1] >= shape.Count {
			return errors.New("task: spec: chosen must list increasing ranges of the array's positions")
		}
		next = r[1] + 1
	}
	if len(s.Values) != len(shape.Values) {
		return fmt.Errorf("task: spec: the array needs %d blocks of values, but has %d", len(shape.Values), len(s.Values))
	}
	return cmp.Or(checkText(s.Name), spec.Validate())
}

// isArray reports whether the step is an array or will become an array.
func (s Step) isArray() bool {
	return s.Spec.Array != nil || s.Spec.AwaitsItems() || slices.ContainsFunc(s.After, func(a StepAfter) bool { return a.Each == EachItem })
}

// Levels sorts the indexes of the plan topologically: the steps of each level depend only on steps of
// earlier levels. It returns an error if the steps have a dependency cycle.
func (w *Workflow) Levels() (levels [][]int, err error) {
	open, dependents := make([]int, len(w.Plan)), make([][]int, len(w.Plan))
	var level []int
	for i, step := range w.Plan {
		for _, a := range step.After {
			dependents[a.Step] = append(dependents[a.Step], i)
		}
		if open[i] = len(step.After); open[i] == 0 {
			level = append(level, i)
		}
	}
	for placed := 0; placed < len(w.Plan); {
		if len(level) == 0 {
			return nil, errors.New("task: spec: the steps have a dependency cycle")
		}
		levels, placed = append(levels, level), placed+len(level)
		var next []int
		for _, i := range level {
			for _, j := range dependents[i] {
				if open[j]--; open[j] == 0 {
					next = append(next, j)
				}
			}
		}
		level = next
	}
	return levels, nil
}

// summary returns the part of a workflow that the history keeps of a large spec.
func (w *Workflow) summary() *Workflow {
	if w == nil {
		return nil
	}
	if len(encodeJSON(w.Params)) > maxFinishedText {
		return &Workflow{}
	}
	return &Workflow{Params: w.Params}
}
