package workflow

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/task"
)

// This file converts the workflows of the Go library. Python's _remote/workflow_request.py has the same rules.

// PrepareBuilt is like [PrepareVersion2] for a workflow of the Go library, whose options mean the same in a step as in
// a single task: "after" needs a success, a delay counts from the submit, and a hook runs in the queue of its task.
// It does not modify its argument.
func PrepareBuilt(built task.Spec) (task.Spec, error) {
	spec, written := withOwnPlan(built), built.Workflow.Plan
	spec.Version = 2
	plan := spec.Workflow.Plan
	for i := range plan {
		step := &plan[i]
		step.Spec.Version = 2
		for _, a := range step.After {
			if a.Each == task.EachItem && plan[a.Step].Spec.Handler != "" {
				step.Spec.ItemFormat = "json"
			}
		}
		if step.Spec.Finally {
			step.Spec = withSparedSecrets(step.Spec, spec.Secrets)
			if err := requireSetups(step, plan); err != nil {
				return spec, fmt.Errorf("step %.60s: %w", step.Name, err)
			}
		}
	}
	if spec.OnFailure != nil {
		spec.OnFailure = new(withSparedSecrets(*spec.OnFailure, spec.Secrets))
	}
	spec, err := PrepareVersion2(spec, HookDefaults{Queue: cmp.Or(built.Queue, written[0].Spec.Queue)})
	if err != nil {
		return spec, err
	}
	CountDelaysFromSubmit(plan)
	restoreHookPlaces(&spec, built)
	for i := range plan {
		restoreHookPlaces(&plan[i].Spec, written[i].Spec)
	}
	return spec, nil
}

// withOwnPlan returns a copy of a workflow whose steps and dependencies can be modified.
func withOwnPlan(spec task.Spec) task.Spec {
	w := *spec.Workflow
	spec.Workflow, w.Plan = &w, slices.Clone(w.Plan)
	for i := range w.Plan {
		w.Plan[i].After = slices.Clone(w.Plan[i].After)
	}
	return spec
}

// withSparedSecrets gives a cleanup or an alert those secrets of its workflow that it can run without.
func withSparedSecrets(spec task.Spec, shared map[string]string) task.Spec {
	spared := slices.DeleteFunc(slices.Sorted(maps.Keys(shared)), func(variable string) bool { return mentions(&spec, variable) })
	return withSecrets(spec, shared, spared...)
}

// requireSetups makes a finally step undo the steps that it lists under "after", unless it has its own list, and run only
// if all have succeeded. Undoes alone is met by one step or element, so the other cases get a condition. Package task
// recognizes its form, and does not limit the number of tests.
func requireSetups(step *task.Step, plan []task.Step) error {
	var tests []string
	var setup *task.Step
	needsSuccess, hasOwnList := false, step.Spec.StatesUndoes()
	for _, a := range step.After {
		if a.If != task.IfDone || a.Each != "" {
			continue
		}
		before := &plan[a.Step]
		test := ` == "done"`
		if before.Spec.AllowFailure {
			test = ` in ["done", "failed"]`
		}
		tests = append(tests, "steps["+strconv.Quote(before.Name)+"].state"+test)
		if !hasOwnList && !before.Spec.Finally && !slices.Contains(step.Spec.Undoes, before.Name) {
			setup, needsSuccess = before, needsSuccess || !before.Spec.AllowFailure
			step.Spec.Undoes = append(slices.Clip(step.Spec.Undoes), before.Name)
		}
	}
	switch {
	case setup != nil && !needsSuccess:
		return fmt.Errorf("a step with Finally and After undoes a successful setup, but %.60s has AllowFailure: use AfterAny, "+
			"and add If(`steps[%[1]q].state == \"done\"`) if the step must not run after a failure", setup.Name)
	case len(tests) == 0, len(tests) == 1 && setup != nil && !isArray(*setup):
		return nil
	case needsAllDone(*step, plan): // Release 1.6.0 limits the size of a test per step.
		tests = []string{`states == ["done"]`}
	}
	if step.Spec.If != "" {
		tests = append(tests, "("+step.Spec.If+")")
	}
	step.Spec.If = strings.Join(tests, " && ")
	return nil
}

// needsAllDone reports whether all dependencies of a finally step are under "after", and none of them may fail. The
// step depends on every step without Finally, whether or not it lists that step.
func needsAllDone(step task.Step, plan []task.Step) bool {
	listed := make(map[int]bool, len(step.After))
	for _, a := range step.After {
		if a.If != task.IfDone || a.Each != "" || plan[a.Step].Spec.AllowFailure {
			return false
		}
		listed[a.Step] = true
	}
	for i, other := range plan {
		if !other.Spec.Finally && !listed[i] {
			return false
		}
	}
	return len(step.Spec.After) == 0
}

func isArray(step task.Step) bool {
	return step.Spec.Array != nil || slices.ContainsFunc(step.After, func(a task.StepAfter) bool { return a.Each == task.EachItem })
}

// CountDelaysFromSubmit makes the delays in a prepared plan count from the submit, instead of from the end of each
// step's dependencies.
func CountDelaysFromSubmit(plan []task.Step) {
	for i := range plan {
		s := &plan[i].Spec
		s.Delay, s.DelayAfter = s.DelayAfter, 0
	}
}

// PlaceHooks sets the queue and the directory of the hooks of a prepared step or workflow.
func PlaceHooks(s *task.Spec, at HookDefaults) {
	for _, hook := range []*task.Spec{s.OnSuccess, s.OnFailure} {
		if hook == nil {
			continue
		}
		if hook.Queue = cmp.Or(at.Queue, task.DefaultQueue); hook.Handler == "" {
			hook.Dir = at.Dir
		}
		if s.Workflow != nil {
			s.Queue = at.Queue
		}
	}
}

// restoreHookPlaces gives prepared hooks the queue and the directory that they were written with. A hook without a
// queue runs in the queue of its task.
func restoreHookPlaces(prepared *task.Spec, written task.Spec) {
	if h := written.OnSuccess; h != nil {
		prepared.OnSuccess.Queue, prepared.OnSuccess.Dir = h.Queue, h.Dir
	}
	if h := written.OnFailure; h != nil {
		prepared.OnFailure.Queue, prepared.OnFailure.Dir = h.Queue, h.Dir
	}
}
