package workflow

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// A lookalike is a text that stands for the item in "mw each" or in a script, but not in a workflow: a placeholder such
// as {}, or an argument such as $1. The search for lookalikes only decides about a refusal. It never changes a command.

// An itemShape describes the items of a fan-out at the time of the submit.
type itemShape struct {
	fields    []string // of all items
	columns   int      // the most fields of one item, or 1
	isUnknown bool     // the items are JSON values from another task, and may have any field
	isNumber  bool

	onlyPlaceholders bool // the search ignores the other lookalikes in a script
	onlyFields       bool // a name in braces is no placeholder unless it is a field
}

// checkLookalikes rejects a fan-out that has a lookalike. The fan-out must not use its item in any other way.
func checkLookalikes(s task.Spec, shape itemShape) error {
	var found, remedy string
	switch {
	case s.Handler != "":
		found, remedy = shape.inPayload(s.Payload), "write $(mw.item) or $(mw.item.NAME), or omit the argument to pass the whole item"
	case len(s.Argv) > 0:
		found, remedy = shape.inArgv(shellsyntax.ArgvWords(s.Argv, "")), "write $(mw.item) or $(mw.item.NAME)"
	case s.RunsShell():
		found, remedy = shape.inScript(s.Shell, false), `write "$MW_ITEM" or "$MW_FIELD_name"`
		if quoted := quotedVariables(s.Shell); found == "" && len(quoted) > 0 {
			found, remedy = "'"+quoted[0]+"'", "write the variable between double quotes, where the shell expands it"
		}
	default:
		found, remedy = cmp.Or(programArgument().FindString(s.Shell), itemReference().FindString(s.Shell)), "read the environment variable MW_ITEM"
	}
	if found == "" {
		found, remedy = cmp.Or(shape.inSettings(s), variableInEnv(s.Env)), "write $(mw.item) or $(mw.item.NAME) in env and stdin"
	}
	if found == "" {
		return nil
	}
	const format = "%.60s does not stand for the item in a workflow, and the step uses its item nowhere else: %s; " +
		"if the text means something else, add env: {ITEM: $(mw.item)} to the step"
	return fmt.Errorf(format, found, remedy)
}

// FirstPlaceholder returns the first placeholder of "mw each" in a fan-out that is not prepared yet, or "". It searches
// the step and its hooks, whether or not the step uses its item.
func FirstPlaceholder(step task.Step) (found string) {
	samples, _ := sampleItems(step) // PrepareVersion2 reports the error.
	shape := shapeOf(step, samples)
	hasVersion2Forms := len(step.Spec.ItemIn) > 0 || step.Spec.ItemFormat != ""
	shape.isUnknown, shape.onlyPlaceholders, shape.onlyFields = false, true, !step.AwaitsItems() || hasVersion2Forms
	for _, s := range []*task.Spec{&step.Spec, step.Spec.OnSuccess, step.Spec.OnFailure} {
		if s == nil {
			continue
		}
		if willRunShell(*s) {
			found = cmp.Or(found, shape.inScript(s.Shell, false))
		}
		found = cmp.Or(found, shape.inCommand(shellsyntax.ArgvWords(s.Argv, "")), shape.inSettings(*s))
	}
	return found
}

// MayReadArguments reports whether the code in a spec that is not prepared yet may read its arguments.
func MayReadArguments(s task.Spec) bool {
	if willRunShell(s) {
		return readsGivenArguments(s.Shell)
	}
	words := shellsyntax.ArgvWords(s.Argv, "")
	for i, w := range words {
		if shellsyntax.IsShellCode(words, i) {
			return readsGivenArguments(w.Text)
		}
	}
	return MentionsArguments(s.Shell) || slices.ContainsFunc(s.Argv, MentionsArguments)
}

// willRunShell is like [task.Spec.RunsShell] for a spec that is not prepared yet.
func willRunShell(s task.Spec) bool { return chooseInterpreter(&s) == nil && s.RunsShell() }

// inSettings returns the first placeholder in a spec's environment or stdin, or "". Both may be in any language.
func (shape itemShape) inSettings(s task.Spec) (found string) {
	for _, name := range slices.Sorted(maps.Keys(s.Env)) {
		found = cmp.Or(found, shape.placeholderIn(s.Env[name], true))
	}
	return cmp.Or(found, shape.placeholderIn(string(s.Stdin), true))
}

// variableInEnv returns the first item variable in the values of an environment, which no shell expands, or "".
func variableInEnv(env map[string]string) (found string) {
	for _, name := range slices.Sorted(maps.Keys(env)) {
		found = cmp.Or(found, itemVariable().FindString(env[name]))
	}
	return found
}

var (
	// programArgument matches how Python, JavaScript, Ruby, Perl and R read their first argument.
	programArgument = lazyregexp.New(`\bsys\.argv\[1:?\]|\bprocess\.argv(\[2\]|\.slice\(2\))|\bARGV\[0\]|\bcommandArgs\b`)
	itemReference   = lazyregexp.New(`\$\(mw\.item(\.[\pL\pN_-]+)?\)`)
	shellArgument   = lazyregexp.New(`\$(?:[1-9@*]|\{[1-9@*][^{}]*\})`)
	// itemVariable matches a reference to an item variable, which only a shell expands.
	itemVariable = lazyregexp.New(`\$\{?MW_(?:ITEM(?:_JSON)?|INDEX|FIELD_\w+)\b\}?`)
)

// inPayload returns the first lookalike in a handler's argument, or "".
func (shape itemShape) inPayload(payload []byte) (found string) {
	structure := notation.MapStrings(payload, func(text string) string {
		found = cmp.Or(found, shape.placeholderIn(text, false), itemVariable().FindString(text))
		if shellArgument().FindString(text) == text {
			found = cmp.Or(found, text)
		}
		return ""
	})
	if !shape.isNumber && bytes.Contains(structure, []byte("{}")) { // YAML reads {} without quotes as an empty map.
		return cmp.Or(found, "{}")
	}
	return found
}

// inArgv returns the first lookalike in a command that runs without a shell, or "".
func (shape itemShape) inArgv(words []shellsyntax.Word) string {
	for i, w := range words {
		found := unexpandedVariable(words, i)
		if !isForeignCode(words, i) && !shellsyntax.MayEvaluate(words[:i]) {
			found = cmp.Or(found, shellArgument().FindString(w.Text))
		}
		if found != "" {
			return found
		}
	}
	return shape.inCommand(words)
}

// unexpandedVariable returns the item variable in a word of a list, if no shell will expand it.
func unexpandedVariable(words []shellsyntax.Word, i int) string {
	programs := slices.DeleteFunc(slices.Clone(words[:i]), func(w shellsyntax.Word) bool { return w.Text == "-c" }) // as in psql -c
	if shellsyntax.MayEvaluate(programs) || isPassedToShell(words, i) {
		return ""
	}
	return itemVariable().FindString(words[i].Text)
}

// dollarLanguage matches the programs whose code has its own variables that start with a dollar sign.
var dollarLanguage = lazyregexp.New(`^([gmn]?awk|jq|yq|mlr|perl|php)[\d.]*$`)

// PlainArguments returns the words of a list, except the code in which $NAME is a variable.
func PlainArguments(argv []string) (plain []string) {
	words := shellsyntax.ArgvWords(argv, "")
	hasVariables := func(w shellsyntax.Word) bool { return dollarLanguage().MatchString(path.Base(w.Text)) }
	for i, w := range words {
		isCode := strings.ContainsAny(w.Text, " \n()") && isForeignCode(words, i) && slices.ContainsFunc(words[:i], hasVariables)
		if !isCode && !isPassedToShell(words, i) {
			plain = append(plain, w.Text)
		}
	}
	return plain
}

// quotedVariables returns the references to item variables that stay text in a shell script, as between single quotes.
// It returns nothing if a command of the script may evaluate such a text, which could reach it in a pipe, a file or a
// variable.
func quotedVariables(script string) (found []string) {
	if !itemVariable().MatchString(script) {
		return nil
	}
	commands, _ := shellsyntax.LiteralWords(script)
	for _, words := range commands {
		if mayRunText(words) {
			return nil
		}
		for i, w := range words {
			if unexpandedVariable(words, i) != "" {
				found = append(found, itemVariable().FindAllString(w.Text, -1)...)
			}
		}
	}
	return found
}

// mayRunText reports whether a simple command may expand the variables in a text that it receives in any way.
func mayRunText(words []shellsyntax.Word) bool {
	isEvaluator := func(w shellsyntax.Word) bool {
		return w.Text != "-c" && shellsyntax.MayEvaluate([]shellsyntax.Word{w}) || shellCaller().MatchString(path.Base(w.Text))
	}
	isShellVariable := words[0].Text == "\x00" && len(words) > 1 // as in "$SHELL" -c
	return isShellVariable || scriptRunner().MatchString(words[0].Text) || slices.ContainsFunc(words, isEvaluator)
}

var (
	// scriptRunner matches the commands that run a generated script, or make it executable.
	scriptRunner = lazyregexp.New(`^(\.|source|chmod|make|at|batch|sbatch|qsub|bsub)$`)
	// shellCaller matches the programs that pass an argument to a shell.
	shellCaller = lazyregexp.New(`^(ssh|su|runuser|sg|flock|script|watch|parallel|hyperfine|tmux|nix-shell|npx|fish|t?csh|mw)$`)
	// shellCall matches how a program in another language expands the variables in a string.
	shellCall = lazyregexp.New(`\b(system|popen|exec|execSync|expandvars)\b|\bshell\s*=\s*True\b`)
)

// isPassedToShell reports whether a word has a command line that a program other than a shell evaluates.
func isPassedToShell(words []shellsyntax.Word, i int) bool {
	if !strings.ContainsAny(words[i].Text, " \n") {
		return false
	}
	return isForeignCode(words, i) && shellCall().MatchString(words[i].Text) ||
		slices.ContainsFunc(words[:i], func(w shellsyntax.Word) bool { return shellCaller().MatchString(path.Base(w.Text)) })
}

// literalBraces hides the spelling that "mw each" accepts for literal braces, and spells {%} as another placeholder,
// because package shellsyntax replaces it.
var literalBraces = strings.NewReplacer("{''", "{ ", "{%}", "{%%}")

// inScript returns the first lookalike in a shell script, or "". Nothing is known about a script that does not parse.
func (shape itemShape) inScript(script string, hasArguments bool) (found string) {
	commands, _ := shellsyntax.LiteralWords(literalBraces.Replace(trimTemplates(script)))
	for _, words := range commands {
		found = cmp.Or(found, shape.inCommand(words))
		for _, w := range words {
			if !shape.onlyPlaceholders {
				found = cmp.Or(found, itemReference().FindString(w.Text))
			}
		}
	}
	if found == "" && !shape.onlyPlaceholders && !hasArguments && readsGivenArguments(script) {
		return "an argument such as $1"
	}
	return found
}

// readsGivenArguments reports whether a shell script parses, and reads arguments that it has not set itself.
func readsGivenArguments(script string) bool {
	commands, ok := shellsyntax.LiteralWords(script)
	return ok && !slices.ContainsFunc(commands, setsArguments) && shellsyntax.ReadsArguments(script)
}

// setsArguments reports whether a command is like "set -- a b", "set $words" or eval "set -- $words".
func setsArguments(words []shellsyntax.Word) bool {
	if words[0].Text == "eval" && len(words) > 1 {
		return strings.HasPrefix(words[1].Text, "set")
	}
	for i := 1; i < len(words) && words[0].Text == "set"; i++ {
		isOption := strings.IndexAny(words[i].Text, "-+") == 0 && words[i].Text != "--"
		if !isOption && !strings.HasSuffix(words[i-1].Text, "o") {
			return true
		}
	}
	return false
}

// inCommand returns the first placeholder in a simple command, or the first lookalike in the code of "sh -c".
func (shape itemShape) inCommand(words []shellsyntax.Word) (found string) {
	for i, w := range words {
		switch {
		case found != "" || definesPlaceholders(words, i):
			return found
		case shellsyntax.IsShellCode(words, i):
			isFed := slices.ContainsFunc(words[:i], func(w shellsyntax.Word) bool { return path.Base(w.Text) == "xargs" })
			found = shape.inScript(strings.ReplaceAll(w.Text, "\x00", "_"), isFed || len(words) > i+2)
		default:
			found = shape.placeholderIn(w.Text, isForeignCode(words, i))
		}
	}
	return found
}

var replaceOption = lazyregexp.New(`^(-[0prtx]*[IiJ]|--replace)`)

// definesPlaceholders reports whether the placeholders from a word on belong to a program, as after "find -exec".
func definesPlaceholders(words []shellsyntax.Word, i int) bool {
	follows := func(programs ...string) bool {
		return slices.ContainsFunc(words[:i], func(w shellsyntax.Word) bool { return slices.Contains(programs, path.Base(w.Text)) })
	}
	switch word := words[i].Text; {
	case slices.Contains([]string{"-exec", "-execdir", "-ok", "-okdir"}, word):
		return true
	case slices.Contains([]string{"-x", "-X", "--exec", "--exec-batch"}, word) && follows("fd", "fdfind"):
		return true
	case replaceOption().MatchString(word):
		return follows("xargs")
	case word == "each" || word == "submit":
		return follows("mw")
	default:
		return path.Base(word) == "parallel" && (i == 0 || slices.Contains([]string{"env", "nice", "time", "sudo"}, words[i-1].Text))
	}
}

var (
	// filter matches the programs whose quoted arguments are code or patterns.
	filter = lazyregexp.New(`^([gmn]?awk|jq|yq|mlr|g?sed|[ez]?grep|rg)$`)
	// codeOption matches the options that precede code, as in python -c and perl -ne.
	codeOption  = lazyregexp.New(`^-[a-zA-Z]*[ceEr]$|^--eval$`)
	interpreter = lazyregexp.New(`^(python|perl|ruby|node|php|lua|julia|Rscript)[\d.]*$`)
)

// isForeignCode reports whether a word is in a language in which braces have their own meaning.
func isForeignCode(words []shellsyntax.Word, i int) bool {
	return words[i].IsInput || words[i].IsQuoted && slices.ContainsFunc(words[:i], func(w shellsyntax.Word) bool {
		program := path.Base(w.Text)
		return filter().MatchString(program) || interpreter().MatchString(program) && codeOption().MatchString(words[i-1].Text)
	})
}

var (
	// braced matches a text in braces. The group omits a modifier such as "/.".
	braced = lazyregexp.New(`\{([^{}]*?)(?:/\.|//|/|\.)?\}`)
	// otherSyntax matches the end of a text after which braces belong to a variable, a format, Git or TeX.
	otherSyntax = lazyregexp.New(`(?:[$%^\\]|(?:^|HEAD|stash)@|\\[a-zA-Z]{2,})$`)
	// repeatable matches the end of a text after which a number in braces belongs to a regular expression.
	repeatable = lazyregexp.New(`(?:[\])]|\\[a-zA-Z])$`)
	fieldName  = lazyregexp.New(`^[\pL_][\pL\pN_-]*$`)
)

var spacedTemplate = lazyregexp.New(`\{\{ *([\pL_][\pL\pN_-]*) *\}\}`)

// trimTemplates removes the spaces from a name in double braces, such as {{ item }}, so that it forms one word. In
// single braces, spaces mark a literal text.
func trimTemplates(text string) string { return spacedTemplate().ReplaceAllString(text, "{{$1}}") }

// awkStatements lists the words that form a whole action of awk.
var awkStatements = []string{"print", "next", "nextfile", "exit", "getline"}

// placeholderIn returns the first placeholder of "mw each" in a text, or "". In foreign code, a name or a number in
// braces counts only if the items may have such a field.
func (shape itemShape) placeholderIn(text string, isCode bool) string {
	text = trimTemplates(text)
	for _, at := range braced().FindAllStringSubmatchIndex(text, -1) {
		before, whole, name := text[max(0, at[0]-20):at[0]], text[at[0]:at[1]], text[at[2]:at[3]]
		isField := name == "item" || slices.ContainsFunc(shape.fields, func(f string) bool { return strings.EqualFold(f, name) })
		mayBeAnyField := shape.isUnknown || !shape.onlyFields && !isCode && !strings.HasSuffix(before, "{")
		switch position, err := strconv.Atoi(name); {
		case otherSyntax().MatchString(before):
		case name == "%" || name == "%%":
			return "{%}"
		case name == "" || name == "#":
			return whole
		case err == nil:
			if position != 0 && !repeatable().MatchString(before) && (mayBeAnyField || position <= shape.columns) {
				return whole
			}
		case isField, mayBeAnyField && fieldName().MatchString(name) && !slices.Contains(awkStatements, name):
			return whole
		}
	}
	return ""
}
