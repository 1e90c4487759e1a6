// Package shellsyntax analyzes shell command lines: whether a line needs bash, which variables it
// assigns, and how to quote its placeholders. It is pure, and never runs the line.
//
// On Debian and Ubuntu, /bin/sh is dash. Dash accepts much of bash's syntax but gives it another
// meaning: "job &> log" starts the job in the background and exits 0.
package shellsyntax

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"mvdan.cc/sh/v3/syntax"
)

// maxLine is Linux's limit for one argument. No shell can receive a longer line.
const maxLine = 128 << 10

// A Host describes where a line runs. The zero value has every program and variable, so
// [BashFeature] reports only what needs bash on all hosts.
type Host struct {
	LacksProgram  func(name string) bool // the program is not on PATH
	LacksVariable func(name string) bool // the variable is not in the environment
}

// BashFeature returns a feature of bash that the line uses, such as "&>" or "source". It returns ""
// if the line is plain POSIX shell, or is not valid in either language.
func BashFeature(line string, host Host) string {
	if words, ok := plainCommand(line); ok {
		return builtinFeature(words[0], words[1:])
	}
	return parsedFeature(line, host)
}

// clauseWords lists the first words that the parser does not treat as the name of a simple command.
var clauseWords = strings.Fields("if then elif else fi while until for do done case esac select function time coproc let declare typeset local export readonly nameref")

// plainCommand splits a simple command that has no quotes, expansions, operators or assignments. ok is
// false for any other line. Parsing such lines would double the CPU time of a large submit.
func plainCommand(line string) (words []string, ok bool) {
	isSpecial := func(r rune) bool {
		return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune(" _-./:,=%", r))
	}
	if len(line) > maxLine || strings.ContainsFunc(line, isSpecial) {
		return nil, false
	}
	words = strings.Fields(line)
	return words, len(words) > 0 && !strings.Contains(words[0], "=") && !slices.Contains(clauseWords, words[0])
}

// parsedFeature implements [BashFeature] for any line.
func parsedFeature(line string, host Host) string {
	file, err := parse(line, syntax.LangBash)
	if err == nil {
		f := finder{host: host, file: file}
		if feature := f.find(); feature != "" {
			return feature
		}
	}
	// The POSIX parser detects arrays and bash's parameter expansions.
	_, posixErr := parse(line, syntax.LangPOSIX)
	lang, ok := errors.AsType[syntax.LangError](posixErr)
	switch {
	case ok && lang.Feature == "extended globs": // "!(false)" is a negated subshell in POSIX
		return ""
	case ok && slices.Contains(lang.Langs, syntax.LangBash):
		return lang.Feature
	case posixErr != nil && err == nil:
		return "bash syntax"
	}
	return ""
}

var errUnparsed = errors.New("shellsyntax: the line cannot be parsed")

func parse(line string, lang syntax.LangVariant) (file *syntax.File, err error) {
	if len(line) > maxLine {
		return nil, errUnparsed
	}
	defer func() { // Workers parse every line, so a bug in the parser must not stop them.
		if recover() != nil {
			file, err = nil, errUnparsed
		}
	}()
	parser := parsers.Get().(*syntax.Parser)
	syntax.Variant(lang)(parser)
	file, err = parser.Parse(strings.NewReader(strings.ToValidUTF8(line, "_")), "")
	if err == nil {
		parsers.Put(parser)
	}
	return file, err
}

// parsers pools the parsers, because each has a read buffer that is much larger than most lines.
var parsers = sync.Pool{New: func() any { return syntax.NewParser(syntax.KeepComments(true)) }}

// A finder searches a parsed line for features that dash lacks.
type finder struct {
	host Host
	file *syntax.File
	own  *definitions // computed on first use
}

func (f *finder) find() (feature string) {
	syntax.Walk(f.file, func(n syntax.Node) bool {
		if feature == "" {
			feature = f.featureOf(n)
		}
		return feature == ""
	})
	return feature
}

func (f *finder) definitions() *definitions {
	if f.own == nil {
		f.own = definitionsOf(f.file)
	}
	return f.own
}

// bashVariables lists the variables that only bash sets. BASH_VERSION is omitted, because portable
// lines read it to detect their shell.
var bashVariables = []string{"RANDOM", "SRANDOM", "SECONDS", "EPOCHSECONDS", "EPOCHREALTIME", "PIPESTATUS", "BASHPID", "UID", "EUID", "HOSTNAME", "OSTYPE", "HOSTTYPE", "FUNCNAME"}

func (f *finder) featureOf(node syntax.Node) string {
	switch n := node.(type) {
	case *syntax.TestClause:
		return "[[ ]]"
	case *syntax.ArithmCmd:
		return "(( ))"
	case *syntax.ProcSubst:
		return "process substitution"
	case *syntax.CoprocClause:
		return "coproc"
	case *syntax.LetClause:
		return "let"
	case *syntax.FuncDecl:
		return when(n.RsrvWord, "function")
	case *syntax.TimeClause: // GNU time has other options and another output format.
		return when(f.host.LacksProgram != nil && f.host.LacksProgram("time"), "time")
	case *syntax.SglQuoted:
		return when(n.Dollar, "$'…'")
	case *syntax.Assign:
		return when(n.Append, "+=")
	case *syntax.BinaryCmd:
		return when(n.Op == syntax.PipeAll, "|&")
	case *syntax.UnaryArithm:
		return when(n.Op == syntax.Inc || n.Op == syntax.Dec, n.Op.String())
	case *syntax.BinaryArithm:
		return when(n.Op == syntax.Pow || n.Op == syntax.Comma, n.Op.String())
	case *syntax.ArithmExp:
		if n.Bracket {
			return "$[ ]"
		}
		return f.arithmeticFeature(n.X)
	case *syntax.ParamExp:
		if n.Param != nil {
			return f.variableFeature(n.Param.Value)
		}
	case *syntax.Redirect:
		return redirectFeature(n)
	case *syntax.WordIter:
		return when(slices.ContainsFunc(n.Items, func(w *syntax.Word) bool { return expandsBraces(w, false) }), "brace expansion")
	case *syntax.DeclClause:
		return declarationFeature(n)
	case *syntax.CallExpr:
		if callExpandsBraces(n) {
			return "brace expansion"
		}
		return f.callFeature(n)
	}
	return ""
}

func when(used bool, feature string) string {
	if used {
		return feature
	}
	return ""
}

func (f *finder) variableFeature(name string) string {
	return when(slices.Contains(bashVariables, name) && f.host.LacksVariable != nil && f.host.LacksVariable(name) && !f.definitions().variables[name], "$"+name)
}

// arithmeticFeature checks the operands of an arithmetic expression.
func (f *finder) arithmeticFeature(x syntax.ArithmExpr) (feature string) {
	arithmeticOperands(x, func(w *syntax.Word) {
		if lit, ok := w.Parts[0].(*syntax.Lit); ok && strings.Contains(lit.Value, "#") {
			feature = "base#number"
		} else if feature == "" {
			feature = f.variableFeature(w.Lit())
		}
	})
	return feature
}

func arithmeticOperands(x syntax.ArithmExpr, visit func(*syntax.Word)) {
	switch x := x.(type) {
	case *syntax.Word:
		if x != nil && len(x.Parts) > 0 {
			visit(x)
		}
	case *syntax.BinaryArithm:
		arithmeticOperands(x.X, visit)
		arithmeticOperands(x.Y, visit)
	case *syntax.UnaryArithm:
		arithmeticOperands(x.X, visit)
	case *syntax.ParenArithm:
		arithmeticOperands(x.X, visit)
	}
}

func redirectFeature(r *syntax.Redirect) string {
	target := text(r.Word)
	switch {
	case r.Op == syntax.RdrAll, r.Op == syntax.AppAll, r.Op == syntax.WordHdoc:
		return r.Op.String()
	case r.Op == syntax.DplOut && strings.Trim(target, "0123456789-"+expansion) != "":
		return ">&file"
	case strings.HasPrefix(target, "/dev/tcp/"), strings.HasPrefix(target, "/dev/udp/"):
		return target[:len("/dev/tcp")]
	}
	return ""
}

func declarationFeature(d *syntax.DeclClause) string {
	name := d.Variant.Value
	if name == "declare" || name == "typeset" {
		return name
	}
	for _, a := range d.Args {
		if option := text(a.Value); a.Naked && strings.HasPrefix(option, "-") && !slices.Contains([]string{"-", "--", "-p"}, option) {
			return name + " " + option
		}
	}
	return ""
}

// bashBuiltins lists the commands that dash lacks.
var bashBuiltins = []string{"source", "pushd", "popd", "shopt", "mapfile", "readarray", "disown", "builtin", "compgen"}

// bashOptions maps a builtin of both shells to the option letters that only bash accepts.
var bashOptions = map[string]string{"read": "adeinNstu", "printf": "v", "wait": "nfp", "exec": "acl", "type": "afpPt"}

// callFeature checks a simple command for bash's builtins and their options.
func (f *finder) callFeature(call *syntax.CallExpr) string {
	if len(call.Args) == 0 {
		return ""
	}
	name := text(call.Args[0])
	args := make([]string, len(call.Args)-1)
	for i, w := range call.Args[1:] {
		args[i] = text(w)
	}
	feature := builtinFeature(name, args)
	return when(feature != "" && !f.definitions().functions[name], feature)
}

func builtinFeature(name string, args []string) string {
	if slices.Contains(bashBuiltins, name) {
		return name
	}
	options, operands := "", args
	for len(operands) > 0 && len(operands[0]) > 1 && operands[0][0] == '-' && operands[0] != "--" {
		options, operands = options+operands[0][1:], operands[1:]
	}
	if i := strings.IndexAny(options, bashOptions[name]); i >= 0 {
		return name + " -" + options[i:i+1]
	}
	switch name {
	case "echo": // Dash prints -e as text.
		return when(options != "" && strings.Trim(args[0], "-neE") == "" && strings.ContainsAny(args[0], "eE"), "echo -e")
	case "printf":
		format := strings.NewReplacer(`\\`, "", "%%", "").Replace(strings.Join(operands[:min(1, len(operands))], ""))
		return when(strings.Contains(format, "%q") || strings.Contains(format, `\x`) || strings.Contains(format, "%("), "printf format")
	case "read":
		return when(len(operands) == 0, "read without a variable")
	case "set":
		return when(strings.Contains(options, "o") && (slices.Contains(args, "pipefail") || slices.Contains(args, "errtrace")), "set -o")
	case "[", "test":
		for i := 1; i < len(args)-1; i++ {
			if args[i] == "==" && args[i-1] != "=" && args[i-1] != "!=" && args[i+1] != "=" && args[i+1] != "!=" && args[i+1] != "]" {
				return "=="
			}
		}
	case "trap":
		return when(slices.ContainsFunc(args[min(1, len(args)):], func(signal string) bool {
			return signal == "ERR" || signal == "DEBUG" || signal == "RETURN" || strings.HasPrefix(signal, "SIG")
		}), "trap condition")
	case "kill":
		return when(strings.HasPrefix(options, "SIG") || options == "s" && len(operands) > 0 && strings.HasPrefix(operands[0], "SIG"), "kill -SIG")
	}
	return ""
}

// expansion stands for a part of a word whose value is unknown until the line runs.
const expansion = "\x00"

// text returns a word without its quotes. Backslashes are kept.
func text(w *syntax.Word) string {
	if w == nil {
		return ""
	}
	return partsText(w.Parts)
}

func partsText(parts []syntax.WordPart) string {
	var b strings.Builder
	for _, part := range parts {
		switch p := part.(type) {
		case *syntax.Lit:
			b.WriteString(p.Value)
		case *syntax.SglQuoted:
			b.WriteString(p.Value)
		case *syntax.DblQuoted:
			b.WriteString(partsText(p.Parts))
		default:
			b.WriteString(expansion)
		}
	}
	return b.String()
}
