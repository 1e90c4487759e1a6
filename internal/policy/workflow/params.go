package workflow

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

var variable = lazyregexp.New(`\$(?:[A-Za-z_]\w*|\{[A-Za-z_]\w*\})`)

// ExpandKeys replaces $NAME and ${NAME} with the parameter's value in the idempotency keys of a workflow and its
// steps. It returns the variables that are not parameters, which stay in the keys. Version 2 has no such form.
func ExpandKeys(spec *task.Spec) (unknown []string) {
	if spec.Version >= 2 {
		return nil
	}
	keys := Keys(*spec)
	for i, key := range keys {
		expanded, others := ExpandKey(key, spec.Workflow.Params)
		keys[i], unknown = expanded, append(unknown, others...)
	}
	*spec = WithKeys(*spec, keys)
	return unknown
}

// ExpandKey is like [ExpandKeys] for one idempotency key.
func ExpandKey(key string, params map[string]string) (expanded string, unknown []string) {
	expanded = variable().ReplaceAllStringFunc(key, func(reference string) string {
		if value, ok := params[strings.Trim(reference, "${}")]; ok {
			return value
		}
		unknown = append(unknown, reference)
		return reference
	})
	return cmp.Or(expanded, key), unknown // An empty key would disable deduplication.
}

// Keys returns the idempotency key of a workflow, followed by the key of each step.
func Keys(spec task.Spec) []string {
	keys := []string{spec.Key}
	for i := range spec.Workflow.Plan {
		keys = append(keys, spec.Workflow.Plan[i].Spec.Key)
	}
	return keys
}

// WithKeys returns a copy of a workflow with the given [Keys].
func WithKeys(spec task.Spec, keys []string) task.Spec {
	w := *spec.Workflow
	spec.Key, spec.Workflow, w.Plan = keys[0], &w, slices.Clone(w.Plan)
	for i := range w.Plan {
		w.Plan[i].Spec.Key = keys[1+i]
	}
	return spec
}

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
