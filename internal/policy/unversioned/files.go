package unversioned

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/task"
)

// filelessPrograms lists common commands that use no file in the working directory.
var filelessPrograms = []string{"echo", "printf", "true", "false", ":", "exit", "set", "sleep", "date", "seq", "hostname", "logger", "mail"}

// readingPrograms lists the common commands that write no file, unless their output is redirected.
var readingPrograms = append(strings.Fields("expr test [ read pwd basename dirname cat ls wc head tail cut tr grep jq"), filelessPrograms...)

// checkInheritedFiles finds a dependency whose files only version 1 passes on.
func checkInheritedFiles(step task.Step, plan []task.Step) error {
	if in := step.Spec.Inputs; in == nil || !in.Inherit {
		return nil
	}
	var sources []task.Step
	for _, a := range step.After {
		sources = append(sources, plan[a.Step])
	}
	if step.Spec.Finally {
		sources = append(sources, slices.DeleteFunc(slices.Clone(plan), func(s task.Step) bool { return s.Spec.Finally })...)
	}
	for _, source := range sources {
		if len(source.Spec.Outputs) == 0 && mayLeaveFiles(source, plan) {
			return fmt.Errorf("inherit-files receives nothing from %.60s, which has no outputs: list its files there", source.Name)
		}
	}
	return nil
}

// mayLeaveFiles reports whether a step may end with files in its scratch directory.
func mayLeaveFiles(step task.Step, plan []task.Step) bool {
	s := step.Spec
	hasOutputs := func(a task.StepAfter) bool { return len(plan[a.Step].Spec.Outputs) > 0 }
	switch {
	case s.Handler != "" || s.Dir != "":
		return false
	case s.Inputs != nil && s.Inputs.Inherit && slices.ContainsFunc(step.After, hasOutputs):
		return true
	}
	o, ok := outline(s)
	return !ok || slices.ContainsFunc(o.Files, isRelative) || !runsOnly(o, readingPrograms)
}

// outline reports false if the command is neither a list nor valid shell code.
func outline(s task.Spec) (shellsyntax.Outline, bool) {
	if isShellCode(s) {
		return shellsyntax.OutlineOf(s.Shell)
	}
	return shellsyntax.Outline{Programs: s.Argv[:min(1, len(s.Argv))]}, len(s.Argv) > 0
}

func runsOnly(o shellsyntax.Outline, programs []string) bool {
	return !slices.ContainsFunc(o.Programs, func(name string) bool { return !slices.Contains(programs, name) })
}

// isRelative reports whether a shell's word may be a path in the working directory.
func isRelative(word string) bool {
	word = strings.TrimLeft(word, `"'`)
	variable := strings.TrimLeft(word, "${")
	isAbsoluteVariable := slices.ContainsFunc([]string{"MW_RESULT", "MW_STEPS", "MW_AFTER", "MW_ENDED_OUTPUT", "HOME"}, func(name string) bool {
		return variable != word && strings.HasPrefix(variable, name)
	})
	return !strings.HasPrefix(word, "/") && !strings.HasPrefix(word, "~") && !isAbsoluteVariable
}
