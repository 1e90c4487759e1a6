package shellinputs

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

// unknown stands for text that only the running shell can determine.
const unknown = "\x00"

// workerPath stands for an absolute path that the worker chooses.
const workerPath = "/" + unknown

// workerValues holds what is known about the values of the worker's own variables.
var workerValues = map[string]string{
	"PWD": ".", "HOME": workerPath, "TMPDIR": workerPath, "MW_RESULT": workerPath, "MW_AFTER": workerPath, "MW_STEPS": workerPath,
}

// A word is the result of the shell's expansions, except for wildcards.
type word struct {
	text    string
	isGlob  bool   // it has an unquoted wildcard
	pattern string // for a glob, the text with its quoted wildcards escaped
}

func literals(texts []string) []word {
	words := make([]word, len(texts))
	for i, text := range texts {
		words[i].text = text
	}
	return words
}

func (a word) isUnknown() bool { return strings.Contains(a.text, unknown) }

func (a word) isStdin() bool { return a.text == "-" || a.text == "/dev/stdin" || a.text == "/dev/fd/0" }

var (
	escapeWildcards = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`)
	unescapeQuoted  = strings.NewReplacer(`\\`, `\`, `\"`, `"`, `\$`, `$`, "\\`", "`")
)

func (a *word) addQuoted(text string) {
	a.text += text
	a.pattern += escapeWildcards.Replace(text)
}

// addUnquoted appends source text, in which a backslash quotes the next byte.
func (a *word) addUnquoted(source string) {
	for {
		plain, rest, isEscaped := strings.Cut(source, `\`)
		_, afterBracket, _ := strings.Cut(plain, "[")
		a.isGlob = a.isGlob || strings.ContainsAny(plain, "*?") || strings.Contains(afterBracket, "]")
		a.text += plain
		a.pattern += strings.ReplaceAll(plain, "[!", "[^")
		if !isEscaped || rest == "" {
			return
		}
		a.addQuoted(rest[:1])
		source = rest[1:]
	}
}

// fields expands the words of a command.
func (w *walker) fields(sources []*syntax.Word) (words []word) {
	for _, source := range sources {
		if isAllArguments(source.Parts) && len(w.arguments) > 0 {
			words = append(words, w.arguments...)
			continue
		}
		braced := *source // A loop visits the source again.
		if !syntax.SplitBraces(&braced) {
			words = append(words, w.word(source))
			continue
		}
		count := 0
		for alternative, err := range expand.BracesSeq(nil, &braced) {
			if count++; err != nil || count > maxLoopWords {
				break
			}
			words = append(words, w.word(alternative))
		}
	}
	return words
}

// isAllArguments reports whether a word is $@ or "$@".
func isAllArguments(parts []syntax.WordPart) bool {
	if len(parts) != 1 {
		return false
	}
	if quoted, ok := parts[0].(*syntax.DblQuoted); ok {
		return isAllArguments(quoted.Parts)
	}
	p, ok := parts[0].(*syntax.ParamExp)
	return ok && isPlain(p) && p.Param.Value == "@"
}

// isPlain reports whether an expansion is $NAME or ${NAME}.
func isPlain(p *syntax.ParamExp) bool {
	return p.Param != nil && !p.Excl && !p.Length && p.Index == nil && p.Slice == nil && p.Repl == nil && p.Exp == nil
}

// word expands one word, which may be nil, and visits the commands in it.
func (w *walker) word(source *syntax.Word) (a word) {
	if source == nil {
		return a
	}
	for i, part := range source.Parts {
		switch p := part.(type) {
		case *syntax.Lit:
			if i == 0 && strings.HasPrefix(p.Value, "~") {
				a.addQuoted(workerPath)
			}
			a.addUnquoted(p.Value)
		case *syntax.SglQuoted:
			a.addQuoted(p.Value)
		case *syntax.DblQuoted:
			for _, inner := range p.Parts {
				a.addQuoted(w.quotedPart(inner))
			}
		default:
			a.addQuoted(w.quotedPart(p))
		}
	}
	return a
}

// hereDocument expands the text of a here-document.
func (w *walker) hereDocument(r *syntax.Redirect) string {
	if r.Hdoc == nil {
		return ""
	}
	if delimiter := r.Word.Lit(); delimiter == "" || strings.Contains(delimiter, `\`) { // Quotes turn off expansion.
		return r.Hdoc.Lit()
	}
	var text strings.Builder
	for _, part := range r.Hdoc.Parts {
		text.WriteString(w.quotedPart(part))
	}
	return text.String()
}

func (w *walker) quotedPart(part syntax.WordPart) string {
	switch p := part.(type) {
	case *syntax.Lit:
		return unescapeQuoted.Replace(p.Value)
	case *syntax.ParamExp:
		if isPlain(p) {
			return w.variable(p.Param.Value)
		}
	}
	w.expansions(part)
	return unknown
}

// expansions visits the variables and commands in any node.
func (w *walker) expansions(root syntax.Node) {
	syntax.Walk(root, func(node syntax.Node) bool {
		switch n := node.(type) {
		case *syntax.Stmt:
			w.statement(n)
			return false
		case *syntax.CmdSubst:
			w.inSubshell(w.isAssignment && w.failsTask(), func() {
				w.errexit = false // bash does not pass it on.
				w.list(n.Stmts)
			})
			return false
		case *syntax.CaseItem:
			for _, pattern := range n.Patterns {
				w.word(pattern)
			}
			w.list(n.Stmts)
			return false
		case *syntax.ProcSubst:
			w.inSubshell(false, func() {
				w.hasStdin = w.hasStdin && n.Op == syntax.CmdIn
				w.list(n.Stmts)
			})
			return false
		case *syntax.ParamExp:
			if n.Param != nil {
				w.variable(n.Param.Value)
			}
		case *syntax.ArithmExp:
			w.operand(n.X)
		case *syntax.ArithmCmd:
			w.operand(n.X)
		case *syntax.ParenArithm:
			w.operand(n.X)
		case *syntax.UnaryArithm:
			w.operand(n.X)
		case *syntax.BinaryArithm:
			w.operand(n.Y)
			if name, ok := n.X.(*syntax.Word); ok && n.Op == syntax.Assgn {
				w.values[name.Lit()] = unknown
			}
			w.operand(n.X)
		}
		return true
	})
}

// operand records the variable that an arithmetic operand names without a dollar sign.
func (w *walker) operand(x syntax.ArithmExpr) {
	if name, ok := x.(*syntax.Word); ok {
		w.variable(name.Lit())
	}
}

// variable records that the command reads a variable, and returns its value.
func (w *walker) variable(name string) string {
	if value, ok := w.argument(name); ok {
		return value
	}
	for _, values := range []map[string]string{w.values, w.command.Env, workerValues} {
		if value, ok := values[name]; ok {
			return value
		}
	}
	if syntax.ValidName(name) && !w.hasUnknownVariables && !slices.Contains(w.inputs.Variables, name) {
		w.inputs.Variables = append(w.inputs.Variables, name)
	}
	return unknown
}
