// Package shellinputs finds what a command expects from its surroundings: stdin, environment variables and files.
// It is pure, and never runs the command.
//
// The analysis follows the command in source order. It omits what the command may provide itself, such as a variable
// that it has assigned. After a program that may have created files, it omits the relative paths whose absence would
// fail the command.
package shellinputs

import (
	"maps"
	"path"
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

	// IsStrict is true if the shell starts with -e, and with pipefail unless it is sh or dash.
	IsStrict bool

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
	Written   []string // clean patterns of the paths that it creates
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

	// MayBeCreated is true if an earlier program may create the file.
	MayBeCreated bool

	// FailsIfMissing is true for such a glob if the task fails without any match. Only a partial match is silent.
	FailsIfMissing bool
}

// PathUse states how certain it is that a word names an input.
type PathUse int

const (
	Word     PathUse = iota // an unknown program's argument, which may be a subcommand or other text
	Argument                // an unknown program's argument in the form of a path, which may also be an output
	Read                    // the command reads the path
	Appended                // the command appends to the file, so it needs the old content only if the result replaces that
	Reread                  // the command reads the file after appending to it, so it needs any old content
)

// Of returns the inputs of a command. A text that does not parse has no variables and no paths.
func Of(c Command) Inputs {
	w := &walker{command: c, scope: scope{values: make(map[string]string), arguments: literals(c.Arguments), hasStdin: true}}
	w.isStatusChecked, w.isExitChecked = true, true
	switch shell := slices.IndexFunc(c.Interpreter, isShell); {
	case len(c.Argv) > 0:
		w.call(literals(c.Argv))
	case len(c.Interpreter) == 0 || shell >= 0:
		mayLackPipefail := shell >= 0 && slices.Contains([]string{"sh", "dash"}, path.Base(c.Interpreter[shell]))
		w.shellOptions = shellOptions{errexit: c.IsStrict, pipefail: c.IsStrict && !mayLackPipefail}
		w.apply(literals(c.Interpreter[shell+1:]))
		w.script(c.Text)
	default:
		w.useStdin(MayReadStdin)
		w.foreignCode(c.Text)
	}
	w.runTraps()
	for _, name := range slices.Sorted(maps.Keys(w.uncalled)) { // Code that is not known may call these functions.
		w.hasStdin, w.isDeferred = false, true
		w.function(name, nil)
	}
	for _, p := range w.probed {
		w.addPath(p)
	}
	w.inputs.Written = w.written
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
