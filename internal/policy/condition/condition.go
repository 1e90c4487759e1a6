// Package condition checks and evaluates the conditions of workflow steps ([task.Spec].If). It is pure.
//
// A condition is an expression of github.com/expr-lang/expr. Masters evaluate the conditions of all users, so
// the language is restricted to what is deterministic and cheap: it has no loops, ranges, variables or clock.
package condition

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/expr-lang/expr"
	"github.com/expr-lang/expr/parser"
	"github.com/expr-lang/expr/vm"

	"github.com/mwqueue/mw/task"
)

// Facts holds the variables of a condition.
type Facts struct {
	Params map[string]string `expr:"params"`
	Steps  map[string]Step   `expr:"steps"`  // the dependencies that the condition names
	States []string          `expr:"states"` // the distinct states of all dependencies
}

// A Step is a finished dependency.
type Step struct {
	State  string `expr:"state"`
	Result string `expr:"result"`
}

// states lists the values of [Step].State.
var states = []string{"done", "failed", "cancelled", "skipped"}

// StateOf returns the [Step].State of a final status. Every kind of failure is "failed".
func StateOf(status task.Status) string {
	if status.IsFailure() {
		status = task.StatusFailed
	}
	return string(status)
}

// A Condition is a compiled expression.
type Condition struct {
	Params  []string // the parameters that it names
	Steps   []string // the dependencies that it names
	Results []string // the dependencies whose results it reads

	program *vm.Program
}

// Compile parses and type-checks a condition.
func Compile(text string) (*Condition, error) {
	tree, err := parser.Parse(text)
	if err != nil {
		return nil, withoutExcerpt(err)
	}
	c, err := inspect(tree.Node)
	if err != nil {
		return nil, err
	}
	// The option expr.AsBool would turn nil, such as a missing JSON field, into false.
	if c.program, err = expr.Compile(text, expr.Env(Facts{})); err != nil {
		return nil, fmt.Errorf("%w; %s", withoutExcerpt(err), usage)
	}
	if kind := c.program.Node().Type().Kind(); kind != reflect.Bool && kind != reflect.Interface {
		return nil, fmt.Errorf("expected bool, but got %s; %s", kind, usage)
	}
	return c, nil
}

const usage = `compare the strings params.NAME, steps.NAME.state or steps["NAME"].result, and convert numbers with int() or float()`

// Evaluate returns the condition's value. A missing parameter or step is an error.
func (c *Condition) Evaluate(f Facts) (bool, error) {
	if err := c.checkNames(f); err != nil {
		return false, err
	}
	value, err := expr.Run(c.program, f)
	if err != nil {
		return false, withoutExcerpt(err)
	}
	isTrue, ok := value.(bool)
	if !ok {
		return false, errors.New("its value is neither true nor false")
	}
	return isTrue, nil
}

func (c *Condition) checkNames(f Facts) error {
	for _, name := range c.Params {
		switch value, ok := f.Params[name]; {
		case !ok:
			return fmt.Errorf("there is no parameter %.60q: declare it under params", name)
		case len(value) > task.MaxResult:
			return fmt.Errorf("the parameter %.60s has more than %d KiB", name, task.MaxResult>>10)
		}
	}
	for _, name := range c.Steps {
		if _, ok := f.Steps[name]; !ok {
			return fmt.Errorf("%.60q is not a dependency of this step: add it to after or after-any", name)
		}
	}
	return nil
}

// withoutExcerpt removes the source excerpt from an error of the expression library.
func withoutExcerpt(err error) error {
	message, _, _ := strings.Cut(err.Error(), "\n | ")
	return fmt.Errorf("%.200s", strings.Join(strings.Fields(message), " "))
}

// CheckPlan returns an error if a condition in a valid workflow could never be evaluated.
func CheckPlan(w *task.Workflow) error {
	for _, step := range w.Plan {
		if step.Spec.If == "" {
			continue
		}
		if err := checkStep(w, step); err != nil {
			return fmt.Errorf("step %.60s: if: %w", step.Name, err)
		}
	}
	return nil
}

func checkStep(w *task.Workflow, step task.Step) error {
	c, err := Compile(step.Spec.If)
	if err != nil {
		return err
	}
	known := Facts{Params: w.Params, Steps: make(map[string]Step)}
	isFanOut := func(a task.StepAfter) bool { return a.Each == task.EachItem }
	for _, a := range step.After {
		before := w.Plan[a.Step]
		isArray := before.Spec.Array != nil || before.Spec.AwaitsItems() || slices.ContainsFunc(before.After, isFanOut)
		if isArray && slices.Contains(c.Results, before.Name) {
			return fmt.Errorf("%.60s is an array, so it has no single result: combine its results in another step", before.Name)
		}
		if a.Each != task.EachElement {
			known.Steps[before.Name] = Step{}
		}
	}
	return c.checkNames(known)
}
