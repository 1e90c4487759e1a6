// Package shellinputs finds what a command expects from its surroundings: stdin, environment variables and files.
// It is pure, and never runs the command.
//
// The analysis follows the command in source order. It omits what the command may provide itself, such as a variable
// that it has assigned, or any relative path after a program that may have created files.
package shellinputs

import (
	"maps"
	"slices"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// A Command is a command line, a script, or a program with its arguments.
type Command struct {
	Text string   // a command line or a script
	Argv []string // used instead of Text if it is not empty

	Arguments []string // $1, $2, … of Text

	// Interpreter is the program that runs Text, with its arguments. It is empty for the default shell.
	Interpreter []string

	// Env holds the variables that the command receives, including exported bash functions.
	Env map[string]string

	// ReadFile returns the text of a file that the command loads with "source", if the text is known. It may be nil.
	ReadFile func(name string) (text string, ok bool)
}

// Inputs lists what a command expects.
type Inputs struct {
	Stdin     StdinUse
	Variables []string // the variables that it reads and that are not in Command.Env, in order of appearance
	Paths     []Path
}

// StdinUse states whether a command reads its stdin.
type StdinUse int

const (
	IgnoresStdin StdinUse = iota // as in "echo hi" and "wc -l FILE"
	MayReadStdin                 // the command runs an unknown program
	ReadsStdin                   // as in "wc -l"
)

// A Path is a word that may name a file which must exist before the command starts.
type Path struct {
	Name   string // cleaned
	IsGlob bool   // Name is a pattern of [path.Match]
	Use    PathUse
}

// PathUse states how certain it is that a word names an input.
type PathUse int

const (
	Word     PathUse = iota // an unknown program's argument, which may be a subcommand or other text
	Argument                // an unknown program's argument in the form of a path, which may also be an output
	Read                    // the command reads the path
	Appended                // the command appends to the file, so it needs the old content only if the result replaces that
)

// Of returns the inputs of a command. A text that does not parse has no variables and no paths.
func Of(c Command) Inputs {
	w := &walker{command: c, scope: scope{values: make(map[string]string), arguments: literals(c.Arguments), hasStdin: true}}
	switch {
	case len(c.Argv) > 0:
		w.call(literals(c.Argv))
	case len(c.Interpreter) == 0 || slices.ContainsFunc(c.Interpreter, isShell):
		w.script(c.Text)
	default:
		w.useStdin(MayReadStdin)
		w.foreignCode(c.Text)
	}
	w.runTraps()
	for _, name := range slices.Sorted(maps.Keys(w.uncalled)) { // Code that is not known may call these functions.
		w.hasStdin, w.hasUnknownFiles = false, true
		w.function(name, nil)
	}
	w.inputs.Paths = append(w.inputs.Paths, w.probed...)
	return w.inputs
}

// environmentLookup matches the code with which awk, Python, Perl, Ruby, R and JavaScript access a variable. The
// last group is not empty for an assignment.
var environmentLookup = lazyregexp.New(`(?:\b(?:environ\[|environ\.get\(|getenv\(|ENVIRON\[|ENV\[)["']|\$ENV\{["']?|\bprocess\.env\.)(\w+)["']?[]}]?(\s*=[^=~])?`)

// foreignCode records the variables that the code of another language reads.
func (w *walker) foreignCode(code string) {
	for _, match := range environmentLookup().FindAllStringSubmatch(code, -1) {
		if match[2] != "" {
			w.values[match[1]] = unknown
		}
		w.variable(match[1])
	}
}
