package option

import (
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// strictOptions maps each POSIX shell to the options that stop it at the first failure. Without a name, the
// worker chooses a shell that has pipefail.
var strictOptions = map[string]string{
	"": "-eo pipefail", "bash": "-eo pipefail", "zsh": "-eo pipefail", "ksh93": "-eo pipefail", "mksh": "-eo pipefail",
	"sh": "-e", "dash": "-e", "ash": "-e", "ksh": "-e",
}

// ScriptUse describes the task to which a script belongs.
type ScriptUse struct {
	IsScript   bool // the field is "script" instead of "run"
	HasItems   bool // the task runs once per value
	HasNumbers bool // the task has the option "array"
}

// ApplyScript converts the field "run" or "script" of a single task's request, which is in spec.Shell, to a command that
// honors the text's #! line. A shell script from the field "script" also stops at the first failure, and gets the item
// of a fan-out as its argument. Call ApplyScript before [ParseArray].
func ApplyScript(spec *task.Spec, use ScriptUse) error {
	text, isConverted := normalizeScript(*spec, use.IsScript)
	if !isConverted {
		return nil
	}
	words, err := interpreterOf(text, spec.Interpreter)
	if err != nil {
		return err
	}
	note := ""
	if !use.IsScript {
		note = workflow.RunNote(spec)
	}
	at := shellIndex(words)
	if at < 0 {
		runAsFile(spec, words, text, note)
		if use.HasItems {
			spec.Argv = append(spec.Argv, "{}")
		}
		return nil
	}
	// The prefixes share the first line, so that the shell reports the right line numbers.
	shell, prefix := startShell(words, at)
	if use.IsScript {
		prefix += "set " + strictOptions[programName(words[at])] + "; "
		script := text
		text, err = bindItem(script, use)
		if err != nil {
			text, err = bindItem(shellsyntax.WithoutComments(script), use)
		}
	}
	if programName(shell) == "sh" { // Without an interpreter, a worker uses sh, or bash if the text needs it.
		shell = spec.Interpreter
	}
	if prefix+text != spec.Shell || shell != spec.Interpreter {
		spec.Shell, spec.Interpreter = prefix+strings.Replace(text, "\n", note+"\n", 1), shell
	}
	return err
}

// normalizeScript returns the normalized text of a command string. It reports false if [ApplyScript] leaves the string as it is.
func normalizeScript(spec task.Spec, isScript bool) (text string, isConverted bool) {
	if !isScript && !strings.HasPrefix(spec.Shell, "#!") {
		return "", false
	}
	if _, isShell := strictOptions[programName(spec.Interpreter)]; !isShell && !isScript {
		return "", false // The option "shell" has chosen the language.
	}
	text = strings.ReplaceAll(strings.TrimPrefix(spec.Shell, "\ufeff"), "\r\n", "\n")
	if trimmed := strings.TrimLeft(text, " \t\n"); strings.HasPrefix(trimmed, "#!") {
		text = trimmed
	}
	return text, true
}

// optionalArgument matches the references that also make sense without arguments, such as "$@" and ${1:-x}.
var optionalArgument = lazyregexp.New(`\$(\{?)[2-9@*]|\$(\{)1(:?[-=+])`)

// readsNumber reports whether a shell script has a plain $1, which stands for the element's number in an "array".
// Other scripts have no arguments, so their defaults apply.
func readsNumber(text string) bool {
	return shellsyntax.ReadsArguments(optionalArgument().ReplaceAllString(text, "$$${1}${2}unset${3}"))
}

var firstArgument = lazyregexp.New(`\$\{?[1@*]`)

// bindItem makes the item of a fan-out the argument of a shell script.
func bindItem(text string, use ScriptUse) (_ string, err error) {
	if !use.HasItems && !use.HasNumbers {
		return text, nil
	}
	usesArgument := use.HasItems && firstArgument().MatchString(text)
	if usesArgument && strings.Contains(text, "{}") {
		return "", errors.New(`the script has both $1 and {}, which mw would replace with the item: write "$1" for the item, and \{\} for literal braces`)
	}
	usesArgument = usesArgument || use.HasItems && shellsyntax.ReadsArguments(text) || use.HasNumbers && readsNumber(text)
	text, err = protectText(text, use)
	if usesArgument || use.HasItems && workflow.ItemFields(task.Spec{Shell: text})[0] == "" {
		text = workflow.BindItem + text
	}
	return text, err
}

// shellIndex returns the position of the POSIX shell that the words of a #! line start, or -1.
func shellIndex(words []string) int {
	if name := programName(words[0]); name != "env" && name != "busybox" {
		words = words[:1]
	}
	return slices.IndexFunc(words, func(word string) bool {
		return strictOptions[programName(word)] != "" && !strings.Contains(word, "=")
	})
}

func programName(program string) string {
	_, name := path.Split(program)
	return name
}

// interpreterOf returns the program and arguments in a script's #! line, or else the given default.
func interpreterOf(text, otherwise string) ([]string, error) {
	first, rest, _ := strings.Cut(text, "\n")
	line, hasShebang := strings.CutPrefix(first, "#!")
	words := slices.DeleteFunc(strings.Fields(line), func(word string) bool { return word == "-" || word == "--" })
	switch {
	case strings.TrimSpace(text) == "":
		return nil, errors.New("the script is empty")
	case !hasShebang || len(words) == 0:
		return []string{otherwise}, nil
	case strings.TrimSpace(rest) == "":
		return nil, errors.New("the script has only a #! line: in YAML, start it with | to keep its line breaks")
	case programName(words[0]) != "env":
		return words, nil
	}
	if len(words) > 1 && words[1] == "-S" {
		words = slices.Delete(words, 1, 2)
	}
	if len(words) > 1 && words[1][0] != '-' && !strings.Contains(words[1], "=") {
		return words[1:], nil
	}
	return words, nil
}
