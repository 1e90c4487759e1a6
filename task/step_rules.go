package task

import (
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// maxCondition is the maximum length of [Spec].If, in bytes. It excludes the [setupTests] of a finally step.
const maxCondition = 2 << 10

// setupTests matches a condition that a workflow builder has made for a teardown. It has one test per setup, whose cost
// is constant. The group is the author's own condition.
var setupTests = lazyregexp.New(`(?s)^(?:(?:steps\["(?:[^"\\]|\\.)*"\]\.state (?:== "done"|in \["done", "failed"\])|states == \["done"\])(?: && |$))+(?:\((.*)\))?$`)

// conditionSize returns the number of bytes of [Spec].If that count toward [maxCondition].
func (s *Spec) conditionSize() int {
	if s.Finally && len(s.If) > maxCondition {
		if found := setupTests().FindStringSubmatch(s.If); found != nil {
			return len(found[1])
		}
	}
	return len(s.If)
}

// A Teardown distinguishes what a finally step needs from what it merely receives from its workflow.
type Teardown struct {
	// AfterAny names the steps that the finally step lists under after-any. Its other [IfAny]
	// dependencies on steps only order it.
	AfterAny []string `json:"after_any,omitempty"`

	// OptionalSecrets lists the variables in [Spec].Secrets that stay unset if their secret does not exist.
	OptionalSecrets []string `json:"optional_secrets,omitempty"`

	// UndoesNothing is true if a step of version 2 has an empty list under undoes, so it removes no step's work.
	UndoesNothing bool `json:"undoes_nothing,omitempty"`
}

// StatesUndoes reports whether a finally step states which work it removes, even if that is none.
func (s Spec) StatesUndoes() bool {
	return len(s.Undoes) > 0 || s.Teardown != nil && s.Teardown.UndoesNothing
}

// Overrides holds the settings that a workflow was given in addition to its file. They also apply to a
// corrected file.
type Overrides struct {
	Fields  []string          `json:"fields,omitempty"`  // the file's top-level fields that a flag has replaced; "param" marks a scheduled run with its own parameters
	Labels  []string          `json:"labels,omitempty"`  // the names of the file's labels that a flag has replaced
	Secrets map[string]string `json:"secrets,omitempty"` // the secrets from flags, by environment variable
}

// AwaitsCondition reports whether the master has yet to find that the task must run; see [Spec].If and [Spec].Undoes.
func (s Spec) AwaitsCondition() bool { return (s.If != "" || len(s.Undoes) > 0) && !s.IfMet }

// RunsShell reports whether a Bourne-style shell runs the command line of a task of version 2.
func (s Spec) RunsShell() bool {
	_, isShell := shellsyntax.ParseShell(s.RunWith)
	return s.Shell != "" && (len(s.RunWith) == 0 || isShell)
}

// AwaitsItems reports whether the step fans out over the result of another step or task.
func (s Step) AwaitsItems() bool {
	return s.Spec.Source(EachItem) != "" || slices.ContainsFunc(s.After, func(a StepAfter) bool { return a.Each == EachItem })
}

// DigestedSpec returns the step's spec as the digests of idempotency keys cover it. Stored digests have the format
// "lines" for a fan-out that names no format.
func (s Step) DigestedSpec() Spec {
	if s.Spec.Version >= 2 && s.Spec.ItemFormat == "" && s.AwaitsItems() {
		s.Spec.ItemFormat = "lines"
	}
	s.Spec.Uploads = nil
	return s.Spec
}

// AwaitsDelay reports whether the master has yet to convert [Spec].DelayAfter to a start time.
func (s Spec) AwaitsDelay() bool { return s.DelayAfter > 0 && s.At.IsZero() }

// Tolerates reports whether a final state of the task is an allowed failure; see [Spec].AllowFailure.
func (s Spec) Tolerates(status Status) bool { return s.AllowFailure && status.IsFailure() }

// usesStepRules reports whether the spec or its plan requires the capability step_rules.
func (s *Spec) usesStepRules() bool {
	if s.Workflow != nil && slices.ContainsFunc(s.Workflow.Plan, func(step Step) bool { return step.Spec.usesStepRules() }) {
		return true
	}
	return s.If != "" || len(s.SkipOn) > 0 || s.AllowFailure || s.Finally ||
		s.EachJobs != 0 || s.EachMaxFails != 0 || s.WorkflowTimeout != 0
}

func (s *Spec) validateStepRules() error {
	switch isRunnable := s.Workflow == nil && s.Control == ""; {
	case s.conditionSize() > maxCondition:
		return fmt.Errorf("task: spec: if has %d bytes, but at most %d are allowed: decide in an earlier step", s.conditionSize(), maxCondition)
	case !isRunnable && (s.If != "" || s.AllowFailure || s.Finally):
		return errors.New("task: spec: if, allow_failure and finally are only allowed for commands and handlers")
	case len(s.SkipOn) > 0 && (!isRunnable || s.Handler != "" || s.Array != nil || s.AwaitsItems()):
		return errors.New("task: spec: skip-on is only allowed for a command that is not an array")
	case s.SkipOn.Has(0):
		return errors.New("task: spec: skip-on cannot contain 0, which means success")
	case s.EachJobs < 0 || s.EachMaxFails < 0:
		return errors.New("task: spec: jobs and max-fails must not be negative")
	case s.WorkflowTimeout < 0:
		return errors.New("task: spec: workflow_timeout is negative")
	case s.WorkflowTimeout > 0 && s.Workflow == nil:
		return errors.New("task: spec: workflow_timeout is only allowed for workflows")
	}
	return s.SkipOn.validate()
}

// maxOutputs limits [Spec].Outputs, because each pattern is compared with each file.
const maxOutputs = 100

// validateVersion checks the fields that depend on [Spec].Version.
func (s *Spec) validateVersion() error {
	lists := len(s.RunWith) + len(s.ItemIn) + len(s.Undoes) + len(s.OptionalSecrets)
	switch {
	case s.Version == 0 && lists == 0 && s.ItemFormat == "" && !s.ResultRequired && s.DelayAfter == 0:
	case s.Version != 2:
		return errors.New("task: spec: version must be omitted or 2, and only version 2 has run_with, item_format, " +
			"result_required, item_in, undoes, optional_secrets and delay_after")
	case len(s.RunWith) > 0 && (s.Shell == "" || s.RunWith[0] == ""):
		return errors.New("task: spec: run_with needs a program and a command line")
	case !slices.Contains([]string{"", "lines", "json", "jsonl"}, s.ItemFormat):
		return fmt.Errorf("task: spec: the format of each-from is %.40q, want lines, json or jsonl", s.ItemFormat)
	case len(s.Undoes) > 0 && !s.Finally:
		return errors.New("task: spec: undoes requires finally")
	case s.DelayAfter < 0:
		return errors.New("task: spec: delay_after is negative")
	case s.DelayAfter > 0 && s.Source(EachElement) != "":
		return errors.New("task: spec: a step with after-each cannot have a delay (in), because each element has its own dependency")
	}
	return s.validateOutputs()
}

func (s *Spec) validateOutputs() error {
	switch {
	case len(s.Outputs) > 0 && (s.Dir != "" || s.Shell == "" && len(s.Argv) == 0):
		return errors.New("task: spec: outputs needs a command in a scratch directory, so it cannot be used with here, dir or handler")
	case len(s.Outputs) > maxOutputs:
		return fmt.Errorf("task: spec: outputs has more than %d patterns: name their directory instead", maxOutputs)
	}
	for _, pattern := range s.Outputs {
		if _, err := notation.ParseGlob(pattern); err != nil {
			return fmt.Errorf("task: spec: outputs: %w", err)
		}
	}
	return nil
}
