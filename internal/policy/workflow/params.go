package workflow

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mwqueue/mw/task"
)

// OverrideParams returns a copy of a workflow with new values for some of its parameters.
func OverrideParams(spec task.Spec, params map[string]string) (task.Spec, error) {
	if len(params) == 0 {
		return spec, nil
	}
	if spec.Workflow == nil || len(spec.Workflow.Params) == 0 {
		return spec, errors.New(`there are no parameters to set; declare them under "params" in a workflow file`)
	}
	w := *spec.Workflow
	w.Params = maps.Clone(w.Params)
	for _, name := range slices.Sorted(maps.Keys(params)) {
		if _, ok := w.Params[name]; !ok {
			known := strings.Join(slices.Sorted(maps.Keys(w.Params)), ", ")
			return spec, fmt.Errorf("the workflow has no parameter %.60q; it has %s", name, known)
		}
		if slices.Contains(w.Inserted, name) && w.Params[name] != params[name] {
			return spec, fmt.Errorf("the parameter %s was inserted with $(mw.params.%[1]s) when the schedule was added, so a run cannot change it; "+
				"submit the file with --param instead, or read $%[1]s in a shell command", name)
		}
		w.Params[name] = params[name]
	}
	spec.Workflow = &w
	spec = WithOwnParams(spec.WithParams(w.Params))
	return spec, spec.Validate()
}

// paramFlag is the entry of [task.Overrides].Fields for a scheduled run whose parameters a flag has chosen.
const paramFlag = "param"

// HasOwnParams reports whether [WithOwnParams] has marked a run.
func HasOwnParams(run task.Spec) bool {
	return run.Overrides != nil && slices.Contains(run.Overrides.Fields, paramFlag)
}

// WithOwnParams records that the parameters of a run do not follow its schedule.
func WithOwnParams(run task.Spec) task.Spec {
	if HasOwnParams(run) {
		return run
	}
	var o task.Overrides
	if run.Overrides != nil {
		o = *run.Overrides
	}
	o.Fields, run.Overrides = append(slices.Clip(o.Fields), paramFlag), &o
	return run
}
