package workflow

import (
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
)

// StrictBash runs the command strings of version 2 that name no other interpreter.
var StrictBash = []string{"bash", "--norc", "-eo", "pipefail"}

// ScriptArgv returns the command that runs a script file of version 2, given its [task.Spec].RunWith. A shell stops at
// the script's first failure.
func ScriptArgv(runWith []string, path string) []string {
	if shell, ok := shellsyntax.ParseShell(runWith); ok {
		runWith = shell.Strict()
	} else if len(runWith) == 0 {
		runWith = StrictBash
	}
	return append(slices.Clip(runWith), path)
}

// InterpreterText describes the program and the options of [ScriptArgv].
func InterpreterText(runWith []string) string {
	if shell, ok := shellsyntax.ParseShell(runWith); ok {
		return shell.String()
	} else if len(runWith) == 0 {
		runWith = StrictBash
	}
	return strings.Join(runWith, " ")
}
