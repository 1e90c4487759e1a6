package option

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

var (
	// settableOptions matches the arguments of a shell that its command "set" accepts too.
	settableOptions = lazyregexp.New(`^( ?[-+]([aCeEfuvx]*o [a-z]+|[aCeEfuvx]+))*$`)
	loginOption     = lazyregexp.New(`^(?:--login|-([a-zA-Z]*)l([a-zA-Z]*))$`)
)

// readProfiles does what the option -l does in a POSIX shell.
const readProfiles = `[ ! -r /etc/profile ] || . /etc/profile; [ ! -r ~/.profile ] || . ~/.profile; `

// startShell returns the shell that the worker must start, and a prefix for the command line that applies the
// remaining words of a #! line. The line's shell is words[at].
func startShell(words []string, at int) (shell, prefix string) {
	shell, name := words[at], programName(words[at])
	var options []string
	for _, option := range words[at+1:] {
		if m := loginOption().FindStringSubmatch(option); m != nil && name != "bash" && name != "zsh" {
			prefix, option = readProfiles, "-"+m[1]+m[2]
		}
		if option != "-" {
			options = append(options, option)
		}
	}
	switch joined := strings.Join(options, " "); {
	case at == 0 && joined == "":
		return shell, prefix
	case at == 0 && settableOptions().MatchString(joined):
		return shell, prefix + "set " + joined + "; "
	case name != "bash" && name != "zsh":
		shell, name = "bash", "bash"
	}
	// Other options take effect only at startup, so the shell runs its own command line again.
	return shell, fmt.Sprintf(`[ "$0" = script ] || exec %s -c "$%s`, literal(words...), strings.ToUpper(name)) + shellsyntax.Restart
}

// literal quotes words for a shell, and breaks up anything that resembles a placeholder.
func literal(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = "'" + strings.NewReplacer("'", `'\''`, "{", "{''").Replace(word) + "'"
	}
	return strings.Join(quoted, " ")
}

// fileFromArgument writes its first argument to the temporary file $f. The second trap keeps the shell alive
// while the interpreter handles a signal.
const fileFromArgument = `f=$(mktemp) && printf %b "$1" >"$f" || exit 126; shift; trap 'rm -f "$f"' EXIT; trap : HUP INT TERM USR1 USR2; `

// runAsFile passes the script to its interpreter as a file, like "mw submit --script". If the task has its own
// stdin, or the script is too long for a stdin, the script is an argument instead.
func runAsFile(spec *task.Spec, interpreter []string, text, note string) {
	run := literal(interpreter...) + ` "$f" "$@"`
	switch escaped := workflow.EscapeScript(text); {
	case len(spec.Stdin) == 0 && len(text) <= task.MaxStdin:
		spec.Argv, spec.Stdin = jobscript.Script{Name: "script", Interpreter: interpreter}.Argv(nil), task.Stdin(text)
	case shellsyntax.IsTooLong(escaped):
		pieces := shellsyntax.SplitArgument(escaped)
		join := "mw_text=; " + strings.Repeat(`mw_text=$mw_text$1; shift; `, len(pieces)) + `set -- "$mw_text" "$@"; `
		spec.Argv, note = append([]string{"sh", "-c", join + fileFromArgument + run, "script"}, pieces...), ""
	default:
		spec.Argv = []string{"sh", "-c", fileFromArgument + run, "script", escaped}
	}
	spec.Argv[2] += note
	spec.Shell, spec.Interpreter = "", ""
}

var (
	// scriptText matches what is text in a script, but a placeholder or an error in a command line.
	scriptText        = lazyregexp.New(`\{-?\d+[./]*\}|\$\{#\}`)
	scriptPlaceholder = lazyregexp.New(`[$\\]?\{(?:[#%]|(?:[\pL_][\pL\pN_-]*)?(?:/\.|//|/|\.)?)\}`)
)

// protectText hides text such as ${1} and [0-9]{4} from the replacement of placeholders. It quotes the whole
// script, and moves the real placeholders to assignments before the script. It also quotes a script that is too
// long for the shell parser.
func protectText(text string, use ScriptUse) (string, error) {
	if !scriptText().MatchString(text) && !shellsyntax.IsTooLong(workflow.BindItem+text) {
		return text, nil
	}
	var pieces, found []string
	done := 0
	for _, at := range scriptPlaceholder().FindAllStringIndex(text, -1) {
		if text[at[0]] == '{' {
			pieces, found, done = append(pieces, text[done:at[0]]), append(found, text[at[0]:at[1]]), at[1]
		}
	}
	if len(found) == 0 {
		return "eval " + literal(text), nil
	}
	template, err := shellsyntax.ParseTemplate(append(pieces, text[done:]))
	if err != nil {
		return "", err
	}
	assignments, names := "", make([][]string, len(found))
	for i, placeholder := range found {
		isValue := use.HasItems && !slices.Contains([]string{"{#}", "{%}"}, placeholder)
		if construct := template.Places[i].Arithmetic; construct != "" && isValue {
			return "", fmt.Errorf("%s is inside %s, where bash could execute the value: if all values are numbers, write $1", placeholder, construct)
		}
		names[i] = []string{fmt.Sprintf("mw_value_%d", i)}
		assignments += fmt.Sprintf(`%s="%s"; `, names[i][0], placeholder)
	}
	return assignments + "eval " + literal(template.Expand(names)), nil
}
