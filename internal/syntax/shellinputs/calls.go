package shellinputs

import (
	"path"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"mvdan.cc/sh/v3/syntax"
)

// call visits a simple command.
func (w *walker) call(words []word) {
	if len(words) == 0 || w.function(words[0].text, words[1:]) {
		return
	}
	name, args := words[0].text, words[1:]
	if isBuiltin(name) {
		w.builtin(name, args)
		return
	}
	if strings.Contains(name, "/") {
		w.read(words[0], Read)
	}
	if strings.Contains(path.Dir(name), "bin") { // A program elsewhere, such as ./test, only shares a tool's name.
		name = path.Base(name)
	}
	if wrapper, ok := wrappers[name]; ok {
		w.wrapped(name, wrapper, args)
	} else if code, rest, ok := shellCode(name, args); ok {
		w.childShell(args, code.text, rest[min(1, len(rest)):])
	} else if isShell(name) && w.document != "" && (code.text == "" || hasWord(args, "-s")) {
		w.childShell(args, w.document, nil)
	} else {
		w.program(name, args)
	}
}

// childShell visits the code of a new shell.
func (w *walker) childShell(options []word, code string, arguments []word) {
	w.inSubshell(w.failsTask(), func() {
		w.arguments, w.isCondition, w.shellOptions = arguments, false, shellOptions{}
		w.apply(options)
		w.code(code)
	})
}

func hasWord(args []word, texts ...string) bool {
	return slices.ContainsFunc(args, func(a word) bool { return slices.Contains(texts, a.text) })
}

// code visits shell code that is the result of an expansion.
func (w *walker) code(text string) {
	w.script(strings.ReplaceAll(text, unknown, "${0}"))
}

func isShell(program string) bool {
	return slices.Contains([]string{"sh", "bash", "dash", "ash", "ksh", "zsh"}, path.Base(program))
}

// shellCode returns the code of "sh -c CODE", and the arguments after it.
func shellCode(name string, args []word) (code word, rest []word, ok bool) {
	hasCode := false
	for i := 0; i < len(args) && isShell(name); i++ {
		switch text := args[i].text; {
		case strings.HasPrefix(text, "--"):
		case strings.HasPrefix(text, "-"):
			if hasCode = hasCode || strings.Contains(text, "c"); strings.HasSuffix(text, "o") {
				i++
			}
		default:
			return args[i], args[i+1:], hasCode
		}
	}
	return code, nil, false
}

// builtins lists the commands that change the state of their shell, or whose arguments follow their own rules.
var builtins = strings.Fields("cd pushd popd . source eval module conda read mapfile readarray getopts unset printf printenv shift set trap test [")

func isBuiltin(name string) bool { return slices.Contains(builtins, name) }

func (w *walker) builtin(name string, args []word) {
	switch name {
	case "cd":
		w.changeDirectory(args)
	case "pushd":
		w.pushedDirs = append(slices.Clip(w.pushedDirs), w.dir)
		w.changeDirectory(args)
	case "popd":
		if last := len(w.pushedDirs) - 1; last >= 0 {
			w.dir, w.pushedDirs = w.pushedDirs[last], w.pushedDirs[:last]
		}
	case ".", "source":
		w.source(args)
	case "eval":
		w.eval(args)
	case "module", "conda": // These shell functions set variables.
		w.hasUnknownVariables = true
		w.program(name, args)
	case "read", "mapfile", "readarray":
		if slices.ContainsFunc(args, func(a word) bool { return strings.HasPrefix(a.text, "-") && strings.Contains(a.text, "u") }) {
			w.useStdin(MayReadStdin) // It reads the descriptor that -u names.
		} else {
			w.useStdin(ReadsStdin)
		}
		w.assignNames(args)
	case "trap":
		if i := slices.IndexFunc(args, func(a word) bool { return a.text != "--" }); i >= 0 && !strings.HasPrefix(args[i].text, "-") {
			w.traps = append(w.traps, args[i].text)
		}
	case "getopts", "unset":
		w.assignNames(args)
	case "printf":
		if len(args) > 1 && args[0].text == "-v" {
			w.assignNames(args[1:2])
		}
		w.program("echo", args)
	case "printenv":
		for _, a := range args {
			w.variable(a.text)
		}
	case "set":
		w.apply(args)
		w.arguments = nil
	case "shift":
		w.arguments = nil
	case "test", "[":
		for i := 1; i < len(args); i++ {
			if isFileTest(args[i-1].text) {
				w.probe(args[i])
			}
		}
	}
}

func isFileTest(operator string) bool {
	return slices.Contains([]string{"-e", "-f", "-d", "-r", "-s", "-x"}, operator)
}

func (w *walker) assignNames(args []word) {
	for _, a := range args {
		w.values[a.text] = unknown
	}
}

// source visits a call of "source". It takes only the assignments from the file, because the command itself does not
// name the file's inputs.
func (w *walker) source(args []word) {
	text, isKnown := "", false
	if len(args) > 0 {
		w.read(args[0], Read)
		name := w.locate(args[0]).text
		if w.command.ReadFile != nil && w.dir != unknown && !slices.ContainsFunc(w.written, Path{Name: path.Clean(name)}.Overlaps) {
			text, isKnown = w.command.ReadFile(name)
		}
	}
	if !isKnown {
		w.useStdin(MayReadStdin)
		w.hasUnknownVariables = true
		return
	}
	before, traps := w.inputs, w.traps
	w.script(text)
	w.inputs.Variables, w.inputs.Paths, w.traps = before.Variables, before.Paths, traps
	clear(w.uncalled)
}

func (w *walker) eval(args []word) {
	var texts []string
	for _, a := range args {
		texts = append(texts, a.text)
	}
	w.code(strings.Join(texts, " "))
	w.hasUnknownVariables = w.hasUnknownVariables || slices.ContainsFunc(args, word.isUnknown)
}

// wrapped visits a program that runs the command in its arguments.
func (w *walker) wrapped(name string, p wrapper, args []word) {
	w.inChild(func() {
		hasArgumentFile := false
		for operands := p.operands; len(args) > 0; args = args[1:] {
			text := args[0].text
			variable, value, isAssignment := strings.Cut(text, "=")
			switch {
			case name == "command" && strings.EqualFold(text, "-v"):
				return
			case name == "flock" && (text == "-c" || text == "--command") && len(args) > 1:
				w.code(args[1].text)
				return
			case name == "xargs" && (text == "-a" || text == "--arg-file") && len(args) > 1:
				args = args[1:]
				w.read(args[0], Read)
				hasArgumentFile = !args[0].isStdin()
			case name == "xargs" && variable == "--arg-file":
				w.read(word{text: value}, Read)
				hasArgumentFile = !word{text: value}.isStdin()
			case len(text) == 2 && text[0] == '-' && strings.Contains(p.valued, text[1:]) && len(args) > 1:
				args = args[1:]
				if text == "-C" {
					w.changeDirectory(args[:1])
				}
			case strings.HasPrefix(text, "-"):
			case isAssignment && syntax.ValidName(variable):
				w.values[variable] = value
			case operands > 0:
				operands--
			default:
				w.runWrapped(name, args, hasArgumentFile)
				return
			}
		}
		w.runWrapped(name, nil, hasArgumentFile)
	})
}

func (w *walker) runWrapped(wrapper string, command []word, hasArgumentFile bool) {
	if wrapper == "xargs" {
		if !hasArgumentFile {
			w.useStdin(ReadsStdin)
		}
		w.hasStdin, command = false, append(slices.Clip(command), word{text: unknown})
	}
	w.call(command)
}

// An operand is an argument that is not an option.
type operand struct {
	word
	followsOption bool // it follows an option that may take a value
}

// program visits a call of any other program.
func (w *walker) program(name string, args []word) {
	p := describe(name, args)
	if name == "find" { // Its expression has patterns and other commands.
		if i := slices.IndexFunc(args, func(a word) bool { return strings.HasPrefix(a.text, "-") }); i > 0 {
			args = args[:i]
		}
	}
	for _, a := range args {
		if (!p.isKnown || p.isAwk) && strings.ContainsAny(a.text, "([{.") {
			w.foreignCode(a.text)
		}
	}
	operands, flags := w.options(p, args)
	if strings.ContainsAny(flags, p.instead) {
		p.leading = 0
	}
	operands = operands[min(p.leading, len(operands)):]
	if p.isKnown && p.isFilter && !p.readsTrees {
		operands = slices.DeleteFunc(operands, func(o operand) bool { return o.text == "." })
	}
	w.useStdin(p.stdinUse(operands, flags))
	w.operands(p, operands)
	w.startedWriter = w.startedWriter || !p.isKnown
}

var (
	outputOption = lazyregexp.New(`(?i)^-*(o|of|(.*[-_])?(out|output|log|dest|destination|target|report|results?|save|write|cache|temp|tmp)([-_]?(dir|directory|file|path|to|document))?)$`)
	inputOption  = lazyregexp.New(`(?i)^-*(if|(.*[-_]|in|data|src)?(dir|directory|file|path|input|data|src|source)s?)$`)
	textOption   = lazyregexp.New(`(?i)^-+(exclude|include|ignore|name|label|tag|message|pattern|regexp)`)
)

// options visits the values of a call's options. It returns the operands, and the letters of the short options.
// Among the letters, "=" stands for a long option with its value, and "-" for an option that may take the next word.
func (w *walker) options(p program, args []word) (operands []operand, flags string) {
	args = p.withShortOptions(args)
	followsOption := false
	for i := 0; i < len(args); i++ {
		a := args[i]
		name, value, hasValue := strings.Cut(a.text, "=")
		isOption := len(a.text) > 1 && a.text[0] == '-'
		switch {
		case p.operands == text || p.operands == targets && !isOption:
			operands = append(operands, operand{word: a})
		case p.textValues[a.text] > 0:
			i += p.textValues[a.text]
		case isOption && (p.isKnown || p.writes != "") && a.text[1] != '-':
			var isConsumed bool
			if flags, isConsumed = w.shortOptions(p, flags, args[i:]); isConsumed {
				i++
			}
		case hasValue && isOption:
			flags += "="
			w.optionValue(name, word{text: value})
		case hasValue && syntax.ValidName(name) && p.takesAssignment(len(operands)):
			w.optionValue(name, word{text: value})
			if !p.isKnown && p.operands != remote { // The word may also be a path, such as day=1/rows.csv.
				w.read(a, Word)
			}
		case !isOption:
			operands = append(operands, operand{a, followsOption})
		case i+1 < len(args) && !strings.HasPrefix(args[i+1].text, "-") && isNamedOption(p, name):
			i++
			w.optionValue(name, args[i])
		default:
			flags, followsOption = flags+"-", true
			continue
		}
		followsOption = false
	}
	return operands, flags
}

// withShortOptions replaces the long options that have a known short form.
func (p program) withShortOptions(args []word) []word {
	args = slices.Clone(args)
	for i, a := range args {
		if name, value, _ := strings.Cut(a.text, "="); p.short[name] != "" {
			args[i] = word{text: p.short[name] + value}
		}
	}
	return args
}

// takesAssignment reports whether NAME=VALUE may be a setting if it follows the given number of operands.
func (p program) takesAssignment(operands int) bool {
	switch p.operands {
	case script:
		return operands > 0
	case words, subcommands, remote:
		return operands >= p.leading && !p.writesLast
	}
	return p.isAwk && operands >= p.leading
}

// isNamedOption reports whether the name of an option shows what its value is.
func isNamedOption(p program, name string) bool {
	return outputOption().MatchString(name) || textOption().MatchString(name) && !p.isFilter ||
		inputOption().MatchString(name) || strings.HasSuffix(name, "clude")
}

func (w *walker) optionValue(name string, value word) {
	switch {
	case outputOption().MatchString(name):
		w.write(value)
	case textOption().MatchString(name):
	case inputOption().MatchString(name):
		w.read(value, Argument)
	default:
		w.read(value, Word)
	}
}

// shortOptions visits a known program's word of short options, which is args[0], and appends its letters to flags.
// isConsumed is true if the next word is the value of the last option.
func (w *walker) shortOptions(p program, flags string, args []word) (_ string, isConsumed bool) {
	letters := args[0].text[1:]
	end := strings.IndexAny(letters, p.valued+p.reads+p.writes)
	if end < 0 {
		return flags + letters, false
	}
	value := word{text: letters[end+1:]}
	if isConsumed = value.text == "" && len(args) > 1; isConsumed {
		value = args[1]
	}
	switch letter := letters[end : end+1]; {
	case strings.Contains(p.reads, letter):
		w.read(value, Read)
	case strings.Contains(p.writes, letter):
		w.write(value)
	}
	if value.isStdin() && strings.Contains(p.reads, letters[end:end+1]) {
		w.useStdin(ReadsStdin)
	}
	return flags + letters[:end+1], isConsumed
}

// stdinUse returns whether a call reads stdin.
func (p program) stdinUse(operands []operand, flags string) StdinUse {
	isFile := func(o operand) bool { return !o.followsOption && !o.isUnknown() }
	switch {
	case slices.ContainsFunc(operands, operand.isStdin) && (p.operands == files || p.operands == script):
		return ReadsStdin
	case p.operands == script && len(operands) == 0 && flags == "":
		return ReadsStdin
	case !p.isFilter:
		return p.stdin
	case p.isKnown && strings.Contains(flags, "-"): // Any operand may be the option's value.
		return MayReadStdin
	case slices.ContainsFunc(operands, isFile):
		return IgnoresStdin
	case len(operands) > 0 || strings.ContainsAny(flags, "-="+p.noStdin):
		return MayReadStdin
	}
	return ReadsStdin
}

func (w *walker) operands(p program, operands []operand) {
	var destination *operand
	switch last := len(operands) - 1; {
	case p.operands == archive && last >= 0:
		destination, operands = &operands[0], operands[1:]
	case p.writesLast && last >= 1:
		destination, operands = &operands[last], operands[:last]
	}
	for i, o := range operands {
		switch {
		case p.operands == written:
			w.write(o.word)
		case p.operands == extended:
			w.appendTo(o.word)
			w.create(o.word)
		case p.operands == touched:
			w.touch(o.word)
		case p.operands == probed:
			w.remove(o.word)
		case p.operands == remote:
		case o.isGlob:
			w.read(o.word, Read)
		case p.operands == text, p.operands == targets, p.operands == listed && o.text == ".":
		case p.operands == subcommands && !strings.ContainsAny(o.text, "/."):
		case p.operands == words, p.operands == subcommands, p.operands == script && i > 0, o.followsOption:
			w.read(o.word, Word)
		default:
			w.read(o.word, Read)
		}
	}
	switch {
	case destination == nil:
	case path.Clean(destination.text) != ".":
		w.write(destination.word)
	default:
		for _, o := range operands {
			name := path.Base(o.cleanPattern())
			w.write(word{text: name, isGlob: true, pattern: name})
		}
	}
}
