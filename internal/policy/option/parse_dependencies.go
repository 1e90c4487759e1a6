package option

import (
	"fmt"
	"strings"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Dependency selects an existing task by ID or idempotency key.
type Dependency struct {
	task.After
	Key    string
	Source string // the option, for error messages
}

// dependencyOptions lists the options of the type [Tasks], in the order in which a spec stores their
// dependencies. Key digests depend on this order.
var dependencyOptions = []Option{Find("after"), Find("after-any"), Find("after-failed"), Find("each-from"), Find("after-each")}

// ParseDependencies parses the options of the type [Tasks]. The steps parameter maps the names of the steps in
// the same workflow to their indexes. Only IDs are split at commas, because a key may contain commas.
func ParseDependencies(in Input, steps map[string]int) (existing []Dependency, within []task.StepAfter, err error) {
	for _, o := range dependencyOptions {
		source := "--" + o.Name
		if in.Quote {
			source = o.Name
		}
		for _, text := range valueOf[[]string](in, o.Name) {
			step, isStep := steps[text]
			switch kind, value, _ := strings.Cut(text, "="); {
			case isStep:
				within = append(within, task.StepAfter{Step: step, If: o.After.If, Each: o.After.Each})
			case value != "" && kind == "key":
				existing = append(existing, Dependency{After: o.After, Key: value, Source: source})
			default:
				for id := range strings.SplitSeq(text, ",") {
					d := Dependency{After: o.After, Source: source}
					if d.Task, err = task.ParseID(strings.TrimSpace(id)); err != nil {
						return nil, nil, invalidTask(source, id, steps != nil)
					}
					existing = append(existing, d)
				}
			}
		}
	}
	return existing, within, nil
}

func invalidTask(source, text string, inWorkflow bool) error {
	if name, isName := strings.CutPrefix(strings.TrimSpace(text), "name="); isName {
		return workflow.DependencyByNameError(source, name)
	}
	if s, err := array.ParseSelection(text); err == nil {
		return fmt.Errorf("%s: a task cannot depend on array elements such as %.40s; give the whole array, %s", source, text, s.Task.Short())
	}
	if inWorkflow {
		return fmt.Errorf("%s: unknown task %.40q: want an ID, key=K or a task of the same workflow", source, text)
	}
	return fmt.Errorf("%s: invalid task %.40q: want 42, task-0000000042 or key=K", source, text)
}

// parseCondition stores a step's condition. Package condition checks it together with the whole workflow.
func parseCondition(p *parser, value any) error {
	if p.spec.If = strings.TrimSpace(value.(string)); p.spec.If == "" {
		return p.errorf("--if is empty: write a condition, or remove the field")
	}
	return nil
}
