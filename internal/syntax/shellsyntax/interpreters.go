package shellsyntax

import (
	"path"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

var (
	// shellWithPipefail matches the shells that have the option pipefail on every system.
	shellWithPipefail = lazyregexp.New(`^(r?bash|zsh|ksh93|mksh)[-.\d]*(-static)?$`)
	// shellThatVaries matches the shells whose options depend on the system or on their version.
	shellThatVaries = lazyregexp.New(`^(sh|d?ash|(l|o|pd)?ksh|posh|yash)$`)

	// splitWord matches one word in the argument of "env -S".
	splitWord = lazyregexp.New(`(?:[^\s'"]|'[^']*'|"[^"]*")+`)
	unquote   = strings.NewReplacer(`'`, "", `"`, "")
)

// launchers lists the programs that start the program in their arguments.
var launchers = []string{"env", "busybox", "nice", "stdbuf", "sudo", "timeout"}

func isShell(program string) bool {
	name := path.Base(program)
	return shellWithPipefail().MatchString(name) || shellThatVaries().MatchString(name)
}

// A Shell is a command that starts a Bourne-style shell, as in a #! line.
type Shell struct {
	start   []string // the arguments up to and including the program
	program string
	options []string
}

// ParseShell splits an interpreter and its arguments. ok is false unless they start a Bourne-style shell, either
// directly or through a program such as env.
func ParseShell(argv []string) (_ Shell, ok bool) {
	previous := ""
	for i, arg := range argv {
		spans := [][]int{{0, len(arg)}}
		if strings.HasPrefix(arg, "-S") {
			spans = splitWord().FindAllStringIndex(arg, -1)
		}
		words := make([]string, len(spans))
		for k, span := range spans {
			words[k] = unquote.Replace(arg[span[0]:span[1]])
		}
		for k, word := range words {
			word = strings.TrimPrefix(strings.TrimPrefix(word, "-S"), "--split-string=")
			switch {
			case i > 0 && isLauncherArgument(previous, word), slices.Contains(launchers, path.Base(word)):
				previous = word
			case isShell(word):
				start := append(slices.Clone(argv[:i]), arg[:spans[k][1]])
				return Shell{start, word, slices.Concat(words[k+1:], argv[i+1:])}, true
			default:
				return Shell{}, false
			}
		}
	}
	return Shell{}, false
}

// isLauncherArgument reports whether a word is an option, its value, a variable or a duration, and thus not a program.
func isLauncherArgument(previous, word string) bool {
	isValue := slices.Contains([]string{"-u", "--unset", "-C", "--chdir"}, previous)
	return isValue || word == "" || strings.ContainsAny(word[:1], "-0123456789") || strings.Contains(word, "=")
}

// pipefailIfAny expands to the option pipefail if the running shell has it.
const pipefailIfAny = `$( (set -o pipefail) 2>/dev/null && echo -o pipefail)`

// Strict returns the command that runs a script until its first failure. The script's path must follow. The shell's
// own options come last, so +e overrides the default.
func (s Shell) Strict() []string {
	long, short := s.splitOptions()
	isBusyBox := slices.ContainsFunc(s.start, func(word string) bool { return strings.Contains(word, "busybox") })
	if isBusyBox || shellWithPipefail().MatchString(path.Base(s.program)) {
		return slices.Concat(s.start, long, []string{"-eo", "pipefail"}, short)
	}
	// Only the shell on the worker or in the container can test its options. An unknown option would end it.
	restart := strings.Join(slices.Concat([]string{`exec "$0"`}, long, []string{"-e", pipefailIfAny, `"$@"`}), " ")
	return slices.Concat(s.start, []string{"-c", restart, s.program}, short)
}

// String describes the result of [Shell.Strict] for people.
func (s Shell) String() string {
	long, short := s.splitOptions()
	if shellWithPipefail().MatchString(path.Base(s.program)) {
		return strings.Join(s.Strict(), " ")
	}
	return strings.Join(slices.Concat(s.start, long, []string{"-e"}, short), " ") + " (with pipefail, if the shell has it)"
}

// splitOptions separates the leading long options, which bash and zsh accept only before all others.
func (s Shell) splitOptions() (long, short []string) {
	n := 0
	for n < len(s.options) && strings.HasPrefix(s.options[n], "--") && s.options[n] != "--" {
		if slices.Contains([]string{"--rcfile", "--init-file", "--emulate"}, s.options[n]) {
			n++
		}
		n = min(n+1, len(s.options))
	}
	return s.options[:n], s.options[n:]
}
