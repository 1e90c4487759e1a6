// Package condition checks and evaluates the conditions of workflow steps ([task.Spec].If). It is pure.
//
// A condition is an expression of github.com/expr-lang/expr. Masters evaluate the conditions of all users, so
// the language is restricted to what is deterministic and cheap: it has no loops, ranges, variables or clock.
//
// Version 2 is strictly typed: an operator accepts the kinds that [checkOperands] lists, and nothing is converted
// implicitly. The files version1_*.go hold the rules of version 1, which guess what a string stands for.
package condition

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/checker"
	"github.com/expr-lang/expr/conf"
	"github.com/expr-lang/expr/parser"

	"github.com/mwqueue/mw/task"
)

// Facts holds the variables of a condition.
type Facts struct {
	Params map[string]string `expr:"params"`
	Steps  map[string]Step   `expr:"steps"`  // the dependencies that the condition names
	States []string          `expr:"states"` // the distinct states of all dependencies

	Scheduled *Scheduled `expr:"scheduled"` // nil unless a schedule has submitted the run
}

// Scheduled is the time for which a run was scheduled, in the schedule's time zone.
type Scheduled struct {
	Time    string `expr:"time"`
	Date    string `expr:"date"`
	Weekday string `expr:"weekday"`
	Year    int    `expr:"year"`
	Month   int    `expr:"month"`
	Day     int    `expr:"day"`
	Hour    int    `expr:"hour"`
	Minute  int    `expr:"minute"`
}

// ScheduledAt converts [task.Spec].ScheduledAt. It returns nil for the zero time.
func ScheduledAt(t time.Time) *Scheduled {
	if t.IsZero() {
		return nil
	}
	return &Scheduled{
		Time: t.Format(time.RFC3339), Date: t.Format(time.DateOnly), Weekday: t.Weekday().String(),
		Year: t.Year(), Month: int(t.Month()), Day: t.Day(), Hour: t.Hour(), Minute: t.Minute(),
	}
}

// variables returns the facts that the condition names, as the values of an [evaluator].
func (c *Condition) variables(f Facts) map[string]any {
	params, steps := make(map[string]any), make(map[string]any)
	for _, name := range c.Params {
		params[name] = f.Params[name]
	}
	for _, name := range c.Steps {
		step := f.Steps[name]
		step.Result = c.resultOf(name, step.Result)
		steps[name] = step.fields()
	}
	all := map[string]any{"params": params, "steps": steps, "states": toList(f.States)}
	if f.Scheduled != nil {
		all["scheduled"] = f.Scheduled.fields()
	}
	return all
}

func (s *Scheduled) fields() map[string]any {
	return map[string]any{
		"time": s.Time, "date": s.Date, "weekday": s.Weekday, "year": integer(s.Year), "month": integer(s.Month),
		"day": integer(s.Day), "hour": integer(s.Hour), "minute": integer(s.Minute),
	}
}

func (s Step) fields() map[string]any { return map[string]any{"state": s.State, "result": s.Result} }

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

	root     ast.Node
	accesses []access
	isTyped  bool // the rules of version 2 apply
}

// CompileVersion parses and type-checks a condition. The version is that of [task.Spec].
func CompileVersion(text string, version int) (*Condition, error) {
	if version >= 2 {
		return compileTyped(text)
	}
	return Compile(text)
}

// Compile is [CompileVersion] for version 1.
func Compile(text string) (*Condition, error) {
	tree, err := parser.Parse(text)
	if err != nil {
		return nil, withoutExcerpt(err)
	}
	c, err := inspect(tree.Node, functions)
	if err != nil {
		return nil, err
	}
	if _, err := checker.Check(tree, conf.New(Facts{})); err != nil {
		return nil, fmt.Errorf("%w; %s", withoutExcerpt(err), usage)
	}
	c.root = tree.Node
	if kind := c.root.Type().Kind(); kind != reflect.Bool && kind != reflect.Interface {
		return nil, fmt.Errorf("expected bool, but got %s; %s", kind, usage)
	}
	return c, nil
}

const usage = `compare the strings params.NAME, steps.NAME.state or steps["NAME"].result, and convert numbers with int() or float()`

// Evaluate returns the condition's value, or an error if a parameter or step is missing. Only version 1 returns a
// warning, for a doubtful operation. In that version, a missing field is an error only if the step would run because of it.
func (c *Condition) Evaluate(f Facts) (isTrue bool, warning string, err error) {
	if err := c.checkNames(f); err != nil {
		return false, "", err
	}
	if c.isTyped {
		isTrue, err = typedEvaluator(c.variables(f)).truth(c.root)
		return isTrue && err == nil, "", err
	}
	e := evaluator{variables: c.variables(f)}
	isTrue, err = e.truth(c.root)
	if e.warning != "" && (isTrue || err != nil) {
		// A step must not run because a field is missing or a value is not a number, as with !(result > "1000").
		e.isStrict = true
		isTrue, err = e.truth(c.root)
	}
	if err != nil {
		return false, "", err
	}
	return isTrue, e.warning, nil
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
	c, err := CompileVersion(step.Spec.If, step.Spec.Version)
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
