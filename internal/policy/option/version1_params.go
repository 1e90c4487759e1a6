package option

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

var (
	// paramReference matches $(mw.params.NAME), and its escaped form $$(mw.params.NAME). Without the prefix "mw.",
	// the form belongs to Tekton, and a workflow must be able to pass it on as text.
	paramReference = lazyregexp.New(`(\$?)\$\(mw\.params\.(\w+)\)`)

	// variableReference matches $NAME and ${NAME}, which only a shell expands.
	variableReference = lazyregexp.New(`\$(\w+)|\$\{(\w+)\}`)

	// codeOption matches the option that precedes a shell's command line, such as -c and -ec.
	codeOption = lazyregexp.New(`^-[a-zA-Z]*c[a-zA-Z]*$`)

	// foreignReference matches the references of other workflow tools, and near misses such as $( mw.params.NAME ).
	// It does not match {{NAME}}, which is ordinary text in a template.
	foreignReference = lazyregexp.New(`\$?\{\{ *[\w.]*\w\.(\w+) *\}\}|\$[{(]? *params\.(\w+) *[})]?|\$\{? *mw\.params\.(\w+) *\}?|\$\((?: +mw\.params\.(\w+) *|mw\.params\.(\w+) +)\)`)
)

// Field expands one text of an option. The shell parameter is the step's option "shell".
func (x *ParamExpander) Field(name, text, shell string) string {
	switch name {
	case "on-failure", "on-success":
		return x.code(name, text, isShell(shell), false)
	case "key", "unique": // workflow.ExpandKeys replaces $NAME.
	case "if":
		x.rejectValues(name, text, func(value string) bool { return strings.ContainsAny(value, "\"'`\\") }, "write params.%s without $( )")
		fallthrough
	default:
		x.warnLiteral(name, variableReference().FindAllStringSubmatch(text, -1))
	}
	return x.insert(name, text, nil)
}

// Command expands the text of the field "run" or "script".
func (x *ParamExpander) Command(field, text, shell string, isFanOut bool) string {
	if first, _, _ := strings.Cut(strings.TrimLeft(text, "\ufeff \t\r\n"), "\n"); strings.HasPrefix(first, "#!") && (field == "script" || isShell(shell)) {
		words, err := interpreterOf(first+"\n:", shell)
		return x.code(field, text, err == nil && shellIndex(words) >= 0, false)
	}
	return x.code(field, text, isShell(shell), isFanOut && field != "script")
}

func isShell(program string) bool { return strictOptions[programName(program)] != "" }

// Arguments expands a command that is a list.
func (x *ParamExpander) Arguments(argv []string, isFanOut bool) []string {
	expanded := slices.Clone(argv)
	for i, word := range argv {
		if !slices.ContainsFunc(argv[:i], shellsyntax.IsEvaluator) {
			x.warnLiteral("run", variableReference().FindAllStringSubmatch(word, -1))
		} else if codeOption().MatchString(argv[i-1]) {
			x.rejectCode("run", word, "")
		}
		if isFanOut {
			x.rejectPlaceholders("run", word)
		}
		expanded[i] = x.insert("run", word, nil)
	}
	return expanded
}

// JSON expands the strings in a JSON value.
func (x *ParamExpander) JSON(field string, value json.RawMessage) json.RawMessage {
	if len(value) == 0 || len(x.Params) == 0 { // Without parameters, a handler's arguments are only data.
		return value
	}
	text := string(value)
	x.warnLiteral(field, variableReference().FindAllStringSubmatch(text, -1))
	return json.RawMessage(x.insert(field, text, func(value string) string {
		quoted, _ := json.Marshal(value) // a string always has an encoding
		return string(quoted[1 : len(quoted)-1])
	}))
}

// code expands a program's text. In a shell's code, a reference becomes the parameter's variable, quoted to suit
// its context, so that the shell never runs a part of the value. Code that may change the variable reads a copy.
func (x *ParamExpander) code(field, text string, isShellCode, hasPlaceholders bool) string {
	if !isShellCode {
		if hasPlaceholders {
			x.rejectPlaceholders(field, text)
		}
		x.rejectCode(field, text, " ")
		return x.insert(field, text, nil)
	}
	pieces, names := x.split(field, text)
	if len(names) == 0 {
		return pieces[0]
	}
	template, err := shellsyntax.ParseTemplate(pieces)
	variables, preserved := make([][]string, len(names)), make(map[string]string)
	for i := 0; i < len(names) && err == nil; i++ {
		if preserved[names[i]] == "" {
			preserved[names[i]] = template.Preserve(names[i], "mw_param_"+names[i])
		}
		variables[i], err = []string{preserved[names[i]]}, template.Places[i].Check(x.Params[names[i]])
		if template.Places[i].Arithmetic != "" { // Another value would need the same check.
			x.noteInserted(names[i])
		}
	}
	if err != nil {
		x.fail("%s: $(mw.params.%s): %w", field, names[0], err)
		return text
	}
	return template.Expand(variables)
}

// insert replaces each reference with its value. The escape function may be nil.
func (x *ParamExpander) insert(field, text string, escape func(string) string) string {
	pieces, names := x.split(field, text)
	for i, name := range names {
		value := x.Params[name]
		if escape != nil {
			value = escape(value)
		}
		x.insertedBytes += len(value)
		if x.insertedBytes > maxInsertedBytes {
			x.fail("%s: the inserted parameters take more than %d MiB: pass large values in a file", field, maxInsertedBytes>>20)
			return text
		}
		pieces[i] += value
		x.noteInserted(name)
	}
	return strings.Join(pieces, "")
}

// split returns the parameters that a text refers to, and the text around the references.
func (x *ParamExpander) split(field, text string) (pieces, names []string) {
	if len(x.Params) > 0 && strings.ContainsAny(text, "${") {
		x.warnLiteral(field, foreignReference().FindAllStringSubmatch(text, -1))
	}
	if !strings.Contains(text, "$(mw.params.") {
		return []string{text}, nil
	}
	var piece strings.Builder
	done := 0
	for _, at := range paramReference().FindAllStringSubmatchIndex(text, -1) {
		name, isEscaped := text[at[4]:at[5]], at[3] > at[2]
		_, isKnown := x.Params[name]
		piece.WriteString(text[done:at[0]])
		done = at[0]
		switch {
		case isEscaped:
			done++
		case isKnown:
			pieces, names, done = append(pieces, piece.String()), append(names, name), at[1]
			piece.Reset()
		default:
			x.fail("%s: there is no parameter %.60q: declare it under params, or write $$(mw.params.%.60[2]s) for the text itself", field, name)
		}
	}
	return append(pieces, piece.String()+text[done:]), names
}

// rejectPlaceholders rejects a value that a fan-out would replace with its item.
func (x *ParamExpander) rejectPlaceholders(field, text string) {
	x.rejectValues(field, text, func(value string) bool {
		return scriptPlaceholder().MatchString(value) || scriptText().MatchString(value)
	}, "it looks like a placeholder, so read the variable $%s instead")
}

// rejectCode rejects a value that could end a string or start a command in source code that mw cannot quote for.
func (x *ParamExpander) rejectCode(field, text, alsoAllowed string) {
	isSpecial := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_./:=@%+,-"+alsoAllowed, r)
	}
	x.rejectValues(field, text, func(value string) bool { return strings.ContainsFunc(value, isSpecial) },
		"it could run as code, so read the environment variable %s instead")
}

// rejectValues fails if the text refers to an unsuitable value. The remedy is a format for the parameter's name.
func (x *ParamExpander) rejectValues(field, text string, isUnsuitable func(string) bool, remedy string) {
	for _, found := range paramReference().FindAllStringSubmatch(text, -1) {
		if value := x.Params[found[2]]; found[1] == "" && isUnsuitable(value) {
			x.fail("%s: cannot insert %.60q: %s", field, value, fmt.Sprintf(remedy, found[2]))
		}
	}
}

// warnLiteral warns about each match that names a parameter. One group of a match has the name.
func (x *ParamExpander) warnLiteral(field string, matches [][]string) {
	for _, found := range matches {
		name := strings.Join(found[1:], "")
		if _, ok := x.Params[name]; ok {
			x.warn("%s: %.80s is not expanded here; write $(mw.params.%s) to insert the parameter", field, found[0], name)
		}
	}
}

// maxWarnings limits the warnings of a workflow, which may have thousands of similar steps.
const maxWarnings = 10

func (x *ParamExpander) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); len(x.Warnings) < maxWarnings && !slices.Contains(x.Warnings, text) {
		x.Warnings = append(x.Warnings, text)
	}
}
