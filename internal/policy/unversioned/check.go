// Package unversioned refuses the workflows without "version" that may have been written for version 1. It is pure.
//
// Such a workflow follows the rules of version 2, like every other. [Check] finds the forms that both versions accept,
// but that silently do something else. A form that version 2 rejects, or that makes its step fail, needs no check here.
package unversioned

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/condition"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// ConversionTable is the place in the manual that shows how to convert a workflow of version 1.
const ConversionTable = "docs/operations/upgrades/1.7.md#convert-workflow-files"

var (
	// ErrUnconfirmed is wrapped by every error of [Check].
	ErrUnconfirmed = errors.New(`if you mean the present rule, add "version: 2"; see ` + ConversionTable)

	// ErrVersion1 rejects a workflow that states version 1.
	ErrVersion1 = errors.New("version 1 was removed: convert the workflow with the table in " + ConversionTable)

	// ErrScript rejects the field "script" in a workflow.
	ErrScript = errors.New(`a step has no field "script": write its text in "run", and read an item from $MW_ITEM instead of $1; see ` + ConversionTable)
)

// Check returns an error for the first form whose meaning differs between the versions. The spec and the defaults are
// the arguments for [workflow.PrepareVersion2]. The parameter "here" is the directory of the steps that have that field.
func Check(spec task.Spec, defaults workflow.HookDefaults, here string) error {
	w := spec.Workflow
	for _, step := range w.Plan {
		err := cmp.Or(
			checkFinally(step, w.Plan), checkDelay(step), checkItem(step), checkInheritedFiles(step, w.Plan),
			checkFailedResults(step, w.Plan), checkParams(step.Spec.Shell, w.Params), checkLiteralVariables(step, w.Params),
			checkScheduledTime(step.Spec), checkStepHooks(step.Spec, w.Params, defaults))
		if err != nil {
			return fmt.Errorf("step %.60s: %w; %w", step.Name, err, ErrUnconfirmed)
		}
	}
	if err := checkWorkflowHooks(spec, defaults, here); err != nil {
		return fmt.Errorf("%w; %w", err, ErrUnconfirmed)
	}
	return nil
}

// checkFinally accepts "after" beside "undoes", because only version 2 has that field.
func checkFinally(step task.Step, plan []task.Step) error {
	i := slices.IndexFunc(step.After, func(a task.StepAfter) bool { return a.If == task.IfDone && a.Each == "" })
	if !step.Spec.Finally || step.Spec.StatesUndoes() || i < 0 {
		return nil
	}
	const format = "with after, a finally step runs even if %.60s has not succeeded: write undoes to require its success, or after-any"
	return fmt.Errorf(format, plan[step.After[i].Step].Name)
}

func checkDelay(step task.Step) error {
	if s := step.Spec; s.Delay > 0 && (s.Finally || len(step.After)+len(s.After) > 0) {
		return errors.New("the delay (in) counts from the end of the dependencies, and not from the submit: write at for a fixed time")
	}
	return nil
}

// checkFailedResults finds a step that reads the result of a command whose failure the workflow expects.
func checkFailedResults(step task.Step, plan []task.Step) error {
	for _, a := range step.After {
		before := plan[a.Step]
		mayFail := a.If == task.IfFailed || before.Spec.AllowFailure
		if mayFail && before.Spec.Handler == "" && a.Each == "" && readsResult(step.Spec, before.Name) {
			return fmt.Errorf("the result of %.60s is empty if that step fails: let it succeed, and report the outcome in its result", before.Name)
		}
	}
	return nil
}

// resultPath matches a path in the directory of results. The group is the step's name, or empty for a pattern or a variable.
var resultPath = lazyregexp.New(`MW_STEPS\}?"?/"?([^\s/"'*?$;|&<>()` + "`" + `]*)`)

func readsResult(s task.Spec, name string) bool {
	if s.If != "" {
		if c, err := condition.CompileVersion(s.If, s.Version); err == nil && slices.Contains(c.Results, name) {
			return true
		}
	}
	return slices.ContainsFunc(resultPath().FindAllStringSubmatch(commandText(s), -1), func(found []string) bool {
		return found[1] == "" || found[1] == name
	})
}

var missingTimeInCommand = lazyregexp.New(`\$\{MW_SCHEDULED_TIME:?[-+=]|\s-[nzv] +"?(\$\{?)?MW_SCHEDULED_TIME`)

// checkScheduledTime finds a test for a run that no schedule has started.
func checkScheduledTime(s task.Spec) error {
	if workflow.TestsMissingTime(s.If) || missingTimeInCommand().MatchString(commandText(s)) {
		return errors.New("every run has a scheduled time, also without a schedule: remove the test for a missing time, or use a parameter")
	}
	return nil
}

// commandText returns everything that may hold the code of a command.
func commandText(s task.Spec) string {
	return strings.Join(append([]string{s.Shell, string(s.Stdin)}, s.Argv...), " ")
}

func mentions(text, variable string) bool {
	return slices.Contains(shellsyntax.Identifiers(text), variable)
}

// isShellCode reports whether a shell runs the spec's command string.
func isShellCode(s task.Spec) bool {
	program := s.Interpreter
	if line, hasShebang := strings.CutPrefix(s.Shell, "#!"); hasShebang {
		program, _, _ = strings.Cut(line, "\n")
	}
	return s.Shell != "" && (program == "" || slices.ContainsFunc(strings.Fields(program), shellsyntax.IsEvaluator))
}
