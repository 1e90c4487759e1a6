package workflow

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mwqueue/mw/task"
)

// RulesCapability is the capability to apply conditions, allowed failures, finally steps, the limits of a
// fan-out and the timeout of a workflow.
const RulesCapability = "step_rules"

// Version2Capability is the capability to apply [task.Spec].Version and the fields that depend on it.
const Version2Capability = "workflow_v2"

// HookDefaults holds the settings that all hooks of a workflow take from its defaults.
type HookDefaults struct{ Dir, Queue string }

// PrepareVersion2 converts a workflow as its author wrote it to the spec that is submitted. It chooses each command's
// interpreter, orders the finally steps, and passes on the workflow's secrets. It modifies the plan in place.
func PrepareVersion2(spec task.Spec, defaults HookDefaults) (task.Spec, error) {
	plan := spec.Workflow.Plan
	index := make(map[string]int, len(plan))
	for i, step := range plan {
		index[step.Name] = i
	}
	for i := range plan {
		step := &plan[i]
		step.Spec = withSecrets(step.Spec, spec.Secrets, spec.OptionalSecrets...)
		step.Spec.DelayAfter, step.Spec.Delay = step.Spec.Delay, 0
		requireItems(step, plan)
		err := cmp.Or(
			chooseInterpreter(&step.Spec), checkReferences(&step.Spec), completeHooks(&step.Spec, defaults),
			checkItemFormat(step, plan), linkCleanup(step, plan, index), checkVariables(step.Spec, spec.Workflow.Params))
		if err == nil {
			err = checkFanOut(*step, spec.Workflow.Params)
		}
		if err != nil {
			return spec, fmt.Errorf("step %.60s: %w", step.Name, err)
		}
	}
	if err := completeHooks(&spec, defaults); err != nil {
		return spec, err
	}
	if spec.OnFailure != nil || spec.OnSuccess != nil { // A token's scope may exclude the default queue.
		spec.Queue = defaults.Queue
	}
	spec.Secrets, spec.OptionalSecrets = nil, nil
	spec, err := applyStepRules(spec)
	return withOverrides(spec).WithParams(spec.Workflow.Params), err
}

// chooseInterpreter sets RunWith from the command's #! line, or else from its shell.
func chooseInterpreter(s *task.Spec) error {
	if s.Interpreter != "" {
		s.RunWith, s.Interpreter = []string{s.Interpreter}, ""
	}
	line, hasShebang := strings.CutPrefix(s.Shell, "#!")
	if !hasShebang {
		return nil
	}
	line, rest, _ := strings.Cut(line, "\n")
	if s.RunWith = strings.Fields(line); len(s.RunWith) == 0 || strings.TrimSpace(rest) == "" {
		return errors.New("a #! line needs a program and further lines: in YAML, start the text with | to keep its line breaks")
	}
	if len(s.RunWith) > 2 && s.RunWith[1] == "-S" { // "env -S" splits the line itself, and understands quotes.
		s.RunWith = []string{s.RunWith[0], strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(line), s.RunWith[0]))}
	}
	return nil
}

// completeHooks gives the hooks of a step or workflow its secrets, and the defaults.
func completeHooks(s *task.Spec, defaults HookDefaults) error {
	for _, hook := range []**task.Spec{&s.OnSuccess, &s.OnFailure} {
		if *hook == nil {
			continue
		}
		h := withSecrets(**hook, s.Secrets, s.OptionalSecrets...)
		h.Version, h.Queue = s.Version, cmp.Or(defaults.Queue, task.DefaultQueue)
		if h.Handler == "" {
			h.Dir = defaults.Dir
		}
		if err := cmp.Or(chooseInterpreter(&h), checkReferences(&h)); err != nil {
			return fmt.Errorf("hook: %w", err)
		}
		*hook = &h
	}
	return nil
}

// requireItems makes a command fail if it writes no result for a fan-out, which would otherwise succeed without items.
func requireItems(step *task.Step, plan []task.Step) {
	for _, a := range step.After {
		if source := &plan[a.Step].Spec; a.Each == task.EachItem && source.Handler == "" {
			source.ResultRequired = true
		}
	}
}

// checkItemFormat rejects a fan-out over a handler's result that names no format. The JSON would become a single line.
func checkItemFormat(step *task.Step, plan []task.Step) error {
	for _, a := range step.After {
		if source := plan[a.Step]; a.Each == task.EachItem && step.Spec.ItemFormat == "" && source.Spec.Handler != "" {
			return fmt.Errorf("the items come from a handler, so name their format: write each-from: {step: %.60s, format: json}", source.Name)
		}
	}
	return nil
}

// linkCleanup makes a finally step wait for the steps under after and undoes, whatever their outcome.
func linkCleanup(step *task.Step, plan []task.Step, index map[string]int) error {
	if !step.Spec.Finally {
		return nil
	}
	for i, a := range step.After {
		if a.Each == "" && a.If != task.IfFailed {
			step.After[i].If = task.IfAny
		}
	}
	for _, name := range step.Spec.Undoes {
		setup, exists := index[name]
		if !exists || plan[setup].Spec.Finally {
			return fmt.Errorf("undoes: %.60q must be a step of this workflow without finally", name)
		}
		if !slices.ContainsFunc(step.After, func(a task.StepAfter) bool { return a.Step == setup }) {
			step.After = append(step.After, task.StepAfter{Step: setup, If: task.IfAny})
		}
	}
	return nil
}

// checkVariables rejects an environment variable that a parameter would override.
func checkVariables(s task.Spec, params map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(s.Env)) {
		if _, isParam := params[name]; isParam {
			return fmt.Errorf("env: %.60s is a parameter, which every step receives already; remove or rename the variable", name)
		}
	}
	return nil
}

// applyStepRules applies the workflow's timeout, and orders the finally steps.
func applyStepRules(spec task.Spec) (task.Spec, error) {
	if spec.Timeout != 0 {
		spec.WorkflowTimeout, spec.Timeout = spec.Timeout, 0
	}
	plan := spec.Workflow.Plan
	if err := orderFinally(plan); err != nil {
		return spec, err
	}
	for i, step := range plan {
		for _, a := range step.After {
			switch before := plan[a.Step]; {
			case !before.Spec.AllowFailure:
			case a.Each == task.EachElement:
				return spec, fmt.Errorf("step %.60s: after-each needs successful elements, but %.60s has allow-failure: use after", step.Name, before.Name)
			default: // A worker without the capability refuses a failed dependency.
				requireRules(&plan[i].Spec)
			}
		}
	}
	if slices.Contains(spec.WithRequires().Requires, RulesCapability) { // The stored spec may have no plan.
		requireRules(&spec)
	}
	return spec, nil
}

// withOverrides adds an empty record to a workflow with secrets, which shows that no secret came from a flag.
func withOverrides(spec task.Spec) task.Spec {
	hasSecrets := slices.ContainsFunc(spec.Workflow.Plan, func(s task.Step) bool { return len(s.Spec.Secrets) > 0 })
	if hasSecrets && spec.Overrides == nil {
		spec.Overrides = new(task.Overrides)
	}
	return spec
}

func requireRules(spec *task.Spec) {
	if !slices.Contains(spec.Requires, RulesCapability) {
		spec.Requires = append(slices.Clip(spec.Requires), RulesCapability)
	}
}

// maxFinallyEdges limits the dependencies that orderFinally adds.
const maxFinallyEdges = 100_000

// orderFinally makes each finally step wait for all other steps that are not finally steps.
func orderFinally(plan []task.Step) error {
	var ordinary, final []int
	for i, step := range plan {
		if step.Spec.Finally {
			final = append(final, i)
			continue
		}
		ordinary = append(ordinary, i)
		for _, a := range step.After {
			if before := plan[a.Step]; before.Spec.Finally {
				return fmt.Errorf("step %.60s depends on the finally step %.60s, so it needs finally too", step.Name, before.Name)
			}
		}
	}
	if len(final)*len(ordinary) > maxFinallyEdges {
		return fmt.Errorf("a workflow with %d other steps can have at most %d finally steps", len(ordinary), maxFinallyEdges/len(ordinary))
	}
	for _, i := range final {
		step, listed := &plan[i], make(map[int]bool)
		for _, a := range step.After {
			if listed[a.Step] = true; a.Each == task.EachElement && !plan[a.Step].Spec.Finally {
				return fmt.Errorf("the finally step %.60s waits for whole steps, so it cannot use after-each", step.Name)
			}
		}
		recordAfterAny(step, plan)
		for _, before := range ordinary {
			if !listed[before] {
				step.After = append(step.After, task.StepAfter{Step: before, If: task.IfAny})
			}
		}
	}
	return nil
}

// withSecrets adds the secrets whose variables the spec does not set itself.
func withSecrets(spec task.Spec, secrets map[string]string, optional ...string) task.Spec {
	for _, variable := range optional {
		if _, isSet := spec.Env[variable]; !isSet && spec.Secrets[variable] == "" {
			spec.OptionalSecrets = append(slices.Clip(spec.OptionalSecrets), variable)
		}
	}
	all := make(map[string]string)
	for variable, name := range secrets {
		if _, isSet := spec.Env[variable]; !isSet {
			all[variable] = name
		}
	}
	if maps.Copy(all, spec.Secrets); len(all) > 0 {
		spec.Secrets = all
	}
	return spec
}
