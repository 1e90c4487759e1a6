package workflow

import (
	"slices"

	"github.com/mwqueue/mw/task"
)

// OnlyOrders reports whether a dependency of a spec is one of those that [Prepare] adds to a finally step.
// The step needs no data from such a dependency. The step parameter is the dependency's [task.Spec].Step.
func OnlyOrders(spec *task.Spec, ends task.Ending, step string) bool {
	isNamed := spec.Teardown != nil && slices.Contains(spec.Teardown.AfterAny, step)
	return spec.Finally && ends == task.IfAny && step != "" && !isNamed
}

// CanLackSecret reports whether a task must run although the secret of one of its variables does not exist.
// In version 1, that is the case for an alert or a cleanup that has not asked for the secret.
func CanLackSecret(spec *task.Spec, variable string) bool {
	if spec.Version >= 2 {
		return slices.Contains(spec.OptionalSecrets, variable)
	}
	if state := spec.Env["MW_ENDED_STATE"]; spec.HookOf != "" && state != string(task.StatusDone) {
		return !mentions(spec, variable)
	}
	return spec.Finally && spec.Teardown != nil && slices.Contains(spec.Teardown.OptionalSecrets, variable)
}

// recordAfterAny records the after-any dependencies that the author of a finally step has written.
func recordAfterAny(step *task.Step, plan []task.Step) {
	var names []string
	for _, a := range step.After {
		if a.If == task.IfAny {
			names = append(names, plan[a.Step].Name)
		}
	}
	if len(names) > 0 {
		editTeardown(&step.Spec).AfterAny = names
	}
}

// editTeardown gives the spec its own copy of its teardown record, and returns the copy.
func editTeardown(spec *task.Spec) *task.Teardown {
	own := new(task.Teardown)
	if spec.Teardown != nil {
		*own = *spec.Teardown
	}
	spec.Teardown = own
	return own
}
