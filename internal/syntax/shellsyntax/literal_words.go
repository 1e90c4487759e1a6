package shellsyntax

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// A Word is the literal text of a word. Each expansion in it is a NUL byte.
type Word struct {
	Text     string
	IsQuoted bool // at least in part
	IsInput  bool // a here-document, a here-string or stdin
}

// ArgvWords converts a command that runs without a shell.
func ArgvWords(argv []string, stdin string) (words []Word) {
	for _, arg := range argv {
		words = append(words, Word{Text: arg, IsQuoted: true})
	}
	if stdin != "" {
		words = append(words, Word{Text: stdin, IsQuoted: true, IsInput: true})
	}
	return words
}

// LiteralWords returns the words of each simple command in a script, followed by its input. Any other word, such as
// the value of an assignment, forms its own command. ok is false if the script does not parse.
func LiteralWords(script string) (commands [][]Word, ok bool) {
	file, err := parseAnyShell(script)
	if err != nil {
		return nil, false
	}
	return literalWordsOf(file), true
}

func literalWordsOf(file *syntax.File) (commands [][]Word) {
	seen := make(map[*syntax.Word]bool)
	literal := func(w *syntax.Word, isInput bool) Word {
		seen[w] = true
		return Word{text(w), slices.ContainsFunc(w.Parts, isQuotedPart), isInput}
	}
	syntax.Walk(file, func(node syntax.Node) bool {
		var words []Word
		switch n := node.(type) {
		case *syntax.Stmt:
			if call, ok := n.Cmd.(*syntax.CallExpr); ok {
				for _, w := range call.Args {
					words = append(words, literal(w, false))
				}
			}
			for _, r := range n.Redirs {
				if r.Hdoc != nil {
					words = append(words, literal(r.Hdoc, true))
				} else if r.Op == syntax.WordHdoc {
					words = append(words, literal(r.Word, true))
				}
			}
		case *syntax.Word:
			if !seen[n] {
				words = append(words, literal(n, false))
			}
		case *syntax.ParamExp:
			return false // Its words are patterns and defaults.
		}
		if len(words) > 0 {
			commands = append(commands, words)
		}
		return true
	})
	return commands
}

func isQuotedPart(part syntax.WordPart) bool {
	switch part.(type) {
	case *syntax.SglQuoted, *syntax.DblQuoted:
		return true
	}
	return false
}

// IsShellCode reports whether a command's word at the index is the code in "sh -c CODE".
func IsShellCode(words []Word, index int) bool {
	isOption := func(w Word) bool { return strings.HasPrefix(w.Text, "-") || w.Text == "pipefail" }
	if index < 2 || !isOption(words[index-1]) || !strings.HasSuffix(words[index-1].Text, "c") {
		return false
	}
	for index--; index > 0 && isOption(words[index]); {
		index--
	}
	return isShell(words[index].Text)
}

// MayEvaluate reports whether a command that starts with these words may expand the variables in its next word.
func MayEvaluate(words []Word) bool {
	return slices.ContainsFunc(words, func(w Word) bool { return IsEvaluator(w.Text) || isShell(w.Text) || w.Text == "-c" })
}
