package workflow

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/task"
)

// Prepare is like [PrepareVersion2] for version 1, in which the text of a command decides which secrets it needs.
// Masters need it for the requests of Python clients of 1.6.0, and [BuiltKeyForm] for the keys of the Go library.
func Prepare(spec task.Spec) (task.Spec, error) {
	spec, err := applyStepRules(spec)
	if err != nil {
		return spec, err
	}
	markOptionalSecrets(spec)
	return PrepareHooks(withOverrides(shareSecrets(spec))), nil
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

// mentions reports whether a variable's name appears in a task's command.
func mentions(spec *task.Spec, variable string) bool {
	command := strings.Join(append([]string{spec.Shell, string(spec.Stdin)}, spec.Argv...), " ")
	return slices.Contains(shellsyntax.Identifiers(command), variable)
}

// inheritSecrets records that a finally step has only inherited the secrets of some variables. Those
// secrets become optional, unless the step's command mentions them.
func inheritSecrets(step *task.Spec, variables []string) {
	for _, variable := range variables {
		if step.Finally && !mentions(step, variable) {
			t := editTeardown(step)
			t.OptionalSecrets = append(slices.Clip(t.OptionalSecrets), variable)
		}
	}
}

// markOptionalSecrets applies [inheritSecrets] to the secrets that the steps are about to get from their workflow.
func markOptionalSecrets(spec task.Spec) {
	shared := slices.Sorted(maps.Keys(spec.Secrets))
	for i := range spec.Workflow.Plan {
		step := &spec.Workflow.Plan[i].Spec
		isOwn := func(variable string) bool { return step.Secrets[variable] != "" }
		inheritSecrets(step, slices.DeleteFunc(slices.Clone(shared), isOwn))
	}
}

// PrepareHooks returns a workflow whose hooks have its parameters. The hooks run in the queue of the
// first step, because the default queue may have no workers. A hook with a command line also gets the
// directory of its steps, and the steps' secrets that it mentions.
func PrepareHooks(spec task.Spec) task.Spec {
	w := *spec.Workflow
	w.Plan, spec.Workflow = slices.Clone(w.Plan), &w
	if spec.Queue == "" && len(w.Plan) > 0 && (spec.OnFailure != nil || spec.OnSuccess != nil) {
		spec.Queue = w.Plan[0].Spec.Queue
	}
	for i := range w.Plan {
		s, own := &w.Plan[i].Spec, w.Plan[i:i+1]
		s.OnSuccess, s.OnFailure = inherit(s.OnSuccess, own), inherit(s.OnFailure, own)
	}
	spec.OnSuccess, spec.OnFailure = inherit(spec.OnSuccess, w.Plan), inherit(spec.OnFailure, w.Plan)
	return spec.WithParams(w.Params)
}

// inherit returns a copy of a hook with the settings that it takes from the steps.
func inherit(given *task.Spec, steps []task.Step) *task.Spec {
	if given == nil || given.Shell == "" {
		return given
	}
	hook := *given
	hook.Dir = cmp.Or(hook.Dir, mostCommon(steps, func(s *task.Spec) string {
		if strings.Contains(s.Dir, "{") { // Each element has its own directory.
			return ""
		}
		return s.Dir
	}))
	secrets := make(map[string]string)
	for _, variable := range shellsyntax.Identifiers(hook.Shell) {
		if name := mostCommon(steps, func(s *task.Spec) string { return s.Secrets[variable] }); name != "" {
			secrets[variable] = name
		}
	}
	if maps.Copy(secrets, hook.Secrets); len(secrets) > 0 {
		hook.Secrets = secrets
	}
	return &hook
}

// mostCommon returns the most frequent non-empty value of a setting.
func mostCommon(steps []task.Step, setting func(*task.Spec) string) (best string) {
	counts := make(map[string]int)
	for i := range steps {
		if value := setting(&steps[i].Spec); value != "" {
			if counts[value]++; counts[value] > counts[best] {
				best = value
			}
		}
	}
	return best
}
