package shellsyntax

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"mvdan.cc/sh/v3/syntax"
)

// pieceSize is the size of the arguments that [SplitArgument] returns.
const pieceSize = maxLine - 1<<10

// IsTooLong reports whether Linux rejects the text as one argument of a program.
func IsTooLong(text string) bool { return len(text) >= maxLine }

// SplitArgument splits a text into pieces that each fit into an argument.
func SplitArgument(text string) (pieces []string) {
	for len(text) > pieceSize {
		end := pieceSize
		for end > pieceSize-utf8.UTFMax && !utf8.RuneStart(text[end]) {
			end--
		}
		pieces, text = append(pieces, text[:end]), text[end:]
	}
	return append(pieces, text)
}

// Restart ends a command with which a shell runs its own command line again, with other options.
const Restart = `_EXECUTION_STRING" script; `

// Arguments returns the arguments that make a Bourne-style shell run a line of any length. A long line arrives in
// pieces, which the shell joins and then removes from its arguments.
func Arguments(shell, line string) []string {
	if !IsTooLong(line) {
		return []string{"-c", line}
	}
	if before, after, ok := strings.Cut(line, Restart); ok {
		line = before + strings.TrimSuffix(Restart, "; ") + ` "$@"; set --; ` + after
	} else {
		line = "set --; " + line
	}
	pieces, joined := SplitArgument(line), ""
	for i := range pieces {
		joined += fmt.Sprintf("${%d}", i+1)
	}
	return append([]string{"-c", `eval "` + joined + `"`, shell}, pieces...)
}

// positional matches a reference to an argument, even if quotes interrupt it.
var positional = lazyregexp.New(`\$\{?'*[1-9@*]`)

// ReadsArguments reports whether a script uses its own arguments. A $1 in a function or in an awk program
// does not count.
func ReadsArguments(script string) (reads bool) {
	file, err := parseAnyShell(script)
	if err != nil {
		return positional().MatchString(script)
	}
	syntax.Walk(file, func(node syntax.Node) bool {
		switch n := node.(type) {
		case *syntax.FuncDecl:
			return false
		case *syntax.ParamExp:
			reads = reads || n.Param != nil && positional().MatchString("$"+n.Param.Value)
		case *syntax.WordIter:
			reads = reads || !n.InPos.IsValid()
		case *syntax.CallExpr:
			if code, ok := evaluatedCode(n); ok {
				reads = reads || ReadsArguments(code)
			} else if len(n.Args) > 0 && slices.Contains([]string{"eval", "trap"}, n.Args[0].Lit()) {
				reads = reads || positional().MatchString(script[n.Pos().Offset():min(int(n.End().Offset()), len(script))])
			}
		}
		return !reads
	})
	return reads
}

// PassesArguments reports whether a script calls a builtin through which its arguments can be read without a
// reference such as $1. A sourced file inherits them, and getopts parses them.
func PassesArguments(script string) (passes bool) {
	file, err := parseAnyShell(script)
	if err != nil {
		return false
	}
	syntax.Walk(file, func(node syntax.Node) bool {
		if _, isFunction := node.(*syntax.FuncDecl); isFunction {
			return false // A function has its own arguments.
		}
		if code, ok := evaluatedCode(node); ok {
			passes = passes || PassesArguments(code)
		} else if call, ok := node.(*syntax.CallExpr); ok && len(call.Args) > 0 {
			passes = passes || slices.Contains([]string{".", "source", "getopts"}, call.Args[0].Lit())
		}
		return !passes
	})
	return passes
}

// evaluatedCode returns the code that a node runs, if the node is a call of eval with one text in single quotes.
func evaluatedCode(node syntax.Node) (_ string, ok bool) {
	call, ok := node.(*syntax.CallExpr)
	if !ok || len(call.Args) != 2 || call.Args[0].Lit() != "eval" {
		return "", false
	}
	var code strings.Builder
	for _, part := range call.Args[1].Parts {
		if quoted, ok := part.(*syntax.SglQuoted); ok && !quoted.Dollar {
			code.WriteString(quoted.Value)
		} else if bare, ok := part.(*syntax.Lit); ok && bare.Value == `\'` {
			code.WriteByte('\'')
		} else {
			return "", false
		}
	}
	return code.String(), true
}

// WithoutComments returns a script in which spaces replace the comments, including those of the code that
// it passes to eval. A script that does not parse is returned unchanged.
func WithoutComments(script string) string {
	if !strings.Contains(script, "#") {
		return script
	}
	file, err := parseAnyShell(script)
	if err != nil {
		return script
	}
	text, parsed := []byte(script), standIns.Replace(script)
	syntax.Walk(file, func(node syntax.Node) bool {
		if comment, ok := node.(*syntax.Comment); ok {
			start, line := min(int(comment.Hash.Offset()), len(script)), "#"+strings.TrimSuffix(comment.Text, "\n")
			if strings.HasPrefix(parsed[start:], line) { // Offsets between backquotes can be inexact.
				copy(text[start:], strings.Repeat(" ", len(line)))
			}
		}
		if code, ok := evaluatedCode(node); ok {
			copySpaces(text, node.(*syntax.CallExpr).Args[1], WithoutComments(code))
		}
		return true
	})
	return string(text)
}

// copySpaces writes the spaces of a result of [evaluatedCode] back to the quoted word in the script's text.
func copySpaces(text []byte, word *syntax.Word, code string) {
	for _, part := range word.Parts {
		start := int(part.Pos().Offset())
		quoted, isQuoted := part.(*syntax.SglQuoted)
		if !isQuoted { // an escaped quote
			if code[0] == ' ' {
				copy(text[start:], "''")
			}
			code = code[1:]
			continue
		}
		for i := range len(quoted.Value) {
			if code[i] == ' ' {
				text[start+1+i] = ' '
			}
		}
		code = code[len(quoted.Value):]
	}
}

// IsEvaluator reports whether a program expands the variables in its arguments.
func IsEvaluator(program string) bool {
	return slices.Contains([]string{"sh", "bash", "dash", "ash", "ksh", "zsh", "eval", "trap", "envsubst"}, path.Base(program))
}

// MentionsItem reports whether a command or script names a variable that holds the item of a fan-out.
func MentionsItem(text string) bool {
	return strings.Contains(text, "MW_") && itemVariable().MatchString(text)
}

// ItemVariables returns the item variables that a command or script names, except those that the task sets in env.
func ItemVariables(text string, env map[string]string) []string {
	return slices.DeleteFunc(itemVariable().FindAllString(text, -1), func(name string) bool {
		_, isOwn := env[name]
		return isOwn
	})
}

var itemVariable = lazyregexp.New(`\bMW_(ITEM(_JSON)?\b|FIELD_\w*)`)
