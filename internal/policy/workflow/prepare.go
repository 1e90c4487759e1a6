package workflow

import (
	"fmt"
	"maps"
	"slices"

	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/task"
)

// RulesCapability is the capability to apply conditions, allowed failures, finally steps, the limits of a
// fan-out and the timeout of a workflow.
const RulesCapability = "step_rules"

// Prepare converts a workflow as its author wrote it to the spec that is submitted. It applies the workflow's
// timeout and secrets, and orders the finally steps. It modifies the plan in place.
func Prepare(spec task.Spec) (task.Spec, error) {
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
			default: // An older worker refuses a failed dependency.
				requireRules(&plan[i].Spec)
			}
		}
	}
	if slices.Contains(spec.WithRequires().Requires, RulesCapability) { // The stored spec may have no plan.
		requireRules(&spec)
	}
	markOptionalSecrets(spec)
	spec = shareSecrets(spec)
	hasSecrets := slices.ContainsFunc(plan, func(s task.Step) bool { return len(s.Spec.Secrets) > 0 })
	if hasSecrets && spec.Overrides == nil { // An empty record shows that no secret came from a flag.
		spec.Overrides = new(task.Overrides)
	}
	return PrepareHooks(spec), nil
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

// shareSecrets moves a workflow's secrets to its steps and its hooks. As for any task, the hook of a step gets
// only the secrets that it mentions.
func shareSecrets(spec task.Spec) task.Spec {
	shared := spec.Secrets
	if len(shared) == 0 {
		return spec
	}
	for i := range spec.Workflow.Plan {
		step := &spec.Workflow.Plan[i].Spec
		*step = withSecrets(*step, shared)
		for _, hook := range []**task.Spec{&step.OnSuccess, &step.OnFailure} {
			if *hook != nil {
				*hook = new(withSecrets(**hook, secret.ForHook(shared, (*hook).Shell)))
			}
		}
	}
	for _, hook := range []**task.Spec{&spec.OnSuccess, &spec.OnFailure} {
		if *hook != nil {
			*hook = new(withSecrets(**hook, shared))
		}
	}
	spec.Secrets = nil
	return spec
}

// withSecrets adds the secrets whose variables the spec does not set itself.
func withSecrets(spec task.Spec, secrets map[string]string) task.Spec {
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
