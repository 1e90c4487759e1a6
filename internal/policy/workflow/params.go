package workflow

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/lazyregexp"
	"github.com/mwqueue/mw/task"
)

var variable = lazyregexp.New(`\$(?:[A-Za-z_]\w*|\{[A-Za-z_]\w*\})`)

// ExpandKeys replaces $NAME and ${NAME} with the parameter's value in the idempotency keys of a workflow and its
// steps. It returns the variables that are not parameters, which stay in the keys.
func ExpandKeys(spec *task.Spec) (unknown []string) {
	expand := func(key *string) {
		expanded := variable().ReplaceAllStringFunc(*key, func(reference string) string {
			if value, ok := spec.Workflow.Params[strings.Trim(reference, "${}")]; ok {
				return value
			}
			unknown = append(unknown, reference)
			return reference
		})
		*key = cmp.Or(expanded, *key) // An empty key would disable deduplication.
	}
	expand(&spec.Key)
	for i := range spec.Workflow.Plan {
		expand(&spec.Workflow.Plan[i].Spec.Key)
	}
	return unknown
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
		w.Params[name] = params[name]
	}
	spec.Workflow = &w
	spec = spec.WithParams(w.Params)
	return spec, spec.Validate()
}
