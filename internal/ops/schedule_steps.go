package ops

import (
	"encoding/json"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A StoredStep is the view of a step in a schedule's workflow.
type StoredStep struct {
	Name    string `json:"name"`    // The step's name.
	Command string `json:"command"` // The command line, the handler call, or the text of the script.
	// The names of the step's dependencies, by the field of a workflow file, such as after or each-from.
	After  map[string][]string `json:"after,omitempty"`
	Items  []json.RawMessage   `json:"items,omitempty"`  // The values of an array's elements.
	Chosen [][2]int            `json:"chosen,omitempty"` // The ranges of an array's positions that run. Default: all.
	Spec   task.Spec           `json:"spec"`             // The step's settings, without the workflow's parameters.
}

// storedSteps returns the steps in the plan of a valid spec.
func storedSteps(spec task.Spec) (steps []StoredStep) {
	if spec.Workflow == nil {
		return nil
	}
	plan := spec.Workflow.Plan
	for _, step := range plan {
		v := StoredStep{Name: step.Name, Command: fullCommand(step.Spec), Chosen: step.Chosen, Spec: step.Spec}
		v.After = make(map[string][]string)
		for _, a := range step.After {
			field := dependencyField(a)
			v.After[field] = append(v.After[field], plan[a.Step].Name)
		}
		for _, block := range step.Values {
			values, _ := array.ParseValues(block) // A run reports malformed values.
			v.Items = append(v.Items, values...)
		}
		steps = append(steps, v)
	}
	return steps
}

func fullCommand(spec task.Spec) string {
	if _, isScript := workflow.ScriptCommand(spec.Argv); isScript && len(spec.Stdin) > 0 {
		return string(spec.Stdin)
	}
	spec.Name = ""
	return workflow.CommandText(spec)
}

// dependencyField returns the field of a workflow file that declares the dependency.
func dependencyField(a task.StepAfter) string {
	switch {
	case a.Each == task.EachItem:
		return "each-from"
	case a.Each == task.EachElement:
		return "after-each"
	case a.If == "" || a.If == task.IfDone:
		return "after"
	}
	return "after-" + string(a.If)
}
