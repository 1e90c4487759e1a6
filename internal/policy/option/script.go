package option

import (
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/syntax/lazyregexp"
	"github.com/mwqueue/mw/jobscript"
	"github.com/mwqueue/mw/task"
)

// strictOptions maps each POSIX shell to the options that stop it at the first failure. Without a name, the
// worker chooses a shell that has pipefail.
var strictOptions = map[string]string{
	"": "-eo pipefail", "bash": "-eo pipefail", "zsh": "-eo pipefail", "ksh93": "-eo pipefail", "mksh": "-eo pipefail",
	"sh": "-e", "dash": "-e", "ash": "-e", "ksh": "-e",
}

// settableOptions matches the arguments of a shell that its command "set" accepts too.
var settableOptions = lazyregexp.New(`^( ?[-+]([aCeEfuvx]*o [a-z]+|[aCeEfuvx]+))*$`)

// ScriptUse describes the task to which a script belongs.
type ScriptUse struct {
	IsScript   bool // the field is "script" instead of "run"
	HasItems   bool // the task runs once per value
	HasNumbers bool // the task has the option "array"
}

// ApplyScript converts the text of a "run" or "script" field, which is in spec.Shell, to a command that honors
// the text's #! line. A shell script from the field "script" also stops at the first failure, and gets the item
// of a fan-out as its argument. Call ApplyScript before [ParseArray].
func ApplyScript(spec *task.Spec, use ScriptUse) error {
	if !use.IsScript && !strings.HasPrefix(spec.Shell, "#!") {
		return nil
	}
	if _, isShell := strictOptions[programName(spec.Interpreter)]; !isShell && !use.IsScript {
		return nil // The option "shell" has chosen the language.
	}
	text := strings.ReplaceAll(strings.TrimPrefix(spec.Shell, "\ufeff"), "\r\n", "\n")
	if trimmed := strings.TrimLeft(text, " \t\n"); strings.HasPrefix(trimmed, "#!") {
		text = trimmed
	}
	words, err := interpreterOf(text, spec.Interpreter)
	if err != nil {
		return err
	}
	options := strings.Join(words[1:], " ")
	strict, isShell := strictOptions[programName(words[0])]
	if !isShell || !settableOptions().MatchString(options) {
		hasPlaceholders := (use.HasItems || use.HasNumbers) && placeholder().MatchString(text)
		if isShell && !use.IsScript && (hasPlaceholders || len(spec.Stdin) > 0) && !failureOption().MatchString(options) {
			return nil // The text cannot run as a file, and 1.1.0 accepts it, so the #! line stays a comment.
		}
		if isShell && hasPlaceholders {
			return errors.New("with the options in its #! line, the script cannot have placeholders: use $1 or $MW_INDEX")
		}
		if isShell && use.IsScript {
			text = "set " + strict + "; " + text
		}
		return runAsFile(spec, words, text)
	}
	if use.IsScript && use.HasItems && firstArgument().MatchString(text) && strings.Contains(text, "{}") {
		return errors.New(`the script has both $1 and {}, which mw would replace with the item: write "$1" for the item, and \{\} for literal braces`)
	}
	// The prefixes share the first line, so that the shell reports the right line numbers.
	if options != "" {
		text = "set " + options + "; " + text
	}
	if use.IsScript && use.HasItems && (workflow.ItemFields(*spec)[0] == "" || firstArgument().MatchString(text)) {
		text = "set -- {}; " + text
	}
	if use.IsScript {
		text = "set " + strict + "; " + text
	}
	// Without an interpreter, a worker uses sh, or bash if the text needs it.
	if spec.Shell = text; programName(words[0]) != "sh" {
		spec.Interpreter = words[0]
	}
	return nil
}

var (
	failureOption = lazyregexp.New(`(^| )-[a-zA-Z]*[euo]`)
	firstArgument = lazyregexp.New(`\$\{?[1@*]`)
	placeholder   = lazyregexp.New(`[^$]\{[\pL\pN_#./-]*\}`)
)

func programName(program string) string {
	_, name := path.Split(program)
	return name
}

// interpreterOf returns the program and arguments in a script's #! line, or else the given default.
func interpreterOf(text, otherwise string) ([]string, error) {
	first, rest, _ := strings.Cut(text, "\n")
	line, hasShebang := strings.CutPrefix(first, "#!")
	words := slices.DeleteFunc(strings.Fields(line), func(word string) bool { return word == "-" })
	switch {
	case strings.TrimSpace(text) == "":
		return nil, errors.New("the script is empty")
	case !hasShebang:
		return []string{otherwise}, nil
	case len(words) == 0:
		return nil, errors.New("the #! line names no interpreter")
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

// runAsFile passes the script to its interpreter as a file, like "mw submit --script".
func runAsFile(spec *task.Spec, interpreter []string, text string) error {
	if len(spec.Stdin) > 0 {
		return errors.New("a script for " + interpreter[0] + " cannot have stdin: pass the text with env or input")
	}
	spec.Argv, spec.Stdin = jobscript.Script{Name: "script", Interpreter: interpreter}.Argv(nil), task.Stdin(text)
	spec.Shell, spec.Interpreter = "", ""
	return nil
}
