package workflow

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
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

// SkippedTeardowns returns the finally steps that undo a setup, but whose command has not started.
func SkippedTeardowns(steps []FinishedStep) (skipped []FinishedStep) {
	for _, s := range steps {
		if s.Status == task.StatusSkipped && len(s.Undoes) > 0 && s.Last.Worker == "" {
			skipped = append(skipped, s)
		}
	}
	return skipped
}

// WasInterrupted reports whether a task has started, and was then stopped. A command that exits with an error had the
// chance to clean up, so its failure does not count.
func WasInterrupted(status task.Status, attempts []task.Attempt) bool {
	wasStopped := status != task.StatusDone && status != task.StatusFailed && status != task.StatusSkipped
	return slices.ContainsFunc(attempts, func(a task.Attempt) bool {
		wasKilled := a.Signal != "" || a.Outcome == task.OutcomeTimedOut || a.Outcome == task.OutcomeLost
		return a.Worker != "" && (wasStopped || wasKilled)
	})
}

// WasArrayInterrupted is like [WasInterrupted] for an array. The hasRunTime parameter shows that an element has started.
func WasArrayInterrupted(c array.Counts, hasRunTime bool) bool {
	return c.TimedOut+c.Dead+c.Lost > 0 || hasRunTime && c.Cancelled+c.Expired > 0
}

// TeardownWarning returns the warning about a skipped teardown whose setups were interrupted.
func TeardownWarning(teardown FinishedStep, setups []FinishedStep) string {
	var names []string
	for _, s := range setups[:min(len(setups), maxNamedSteps)] {
		names = append(names, s.label())
	}
	list := strings.Join(names, ", ")
	if len(setups) > maxNamedSteps {
		list += fmt.Sprintf(" and %d more", len(setups)-maxNamedSteps)
	}
	return fmt.Sprintf("the teardown %s was skipped after the interruption of %s; check for leftover resources", teardown.label(), list)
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
