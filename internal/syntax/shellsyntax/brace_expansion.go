package shellsyntax

import (
	"path"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"mvdan.cc/sh/v3/syntax"
)

var (
	escaped = lazyregexp.New(`(?s)\\.`)

	// braces matches a list such as {a,b}, or a sequence such as {1..9}. A list may contain one
	// level of other braces, such as a placeholder.
	braces = lazyregexp.New(`\{(?:[^{}]|\{[^{},]*\})*,(?:[^{}]|\{[^{},]*\})*\}|\{(?:-?\d+\.\.-?\d+|[a-zA-Z]\.\.[a-zA-Z])(?:\.\.-?\d+)?\}`)

	// repetition matches the repeat count of a regular expression, such as {1,3}.
	repetition = lazyregexp.New(`^\{(\d+),(\d*)\}$`)
)

// regexpPrograms lists the programs that take a regular expression as an argument.
var regexpPrograms = strings.Fields("grep egrep zgrep zegrep bzgrep xzgrep pgrep pcregrep pcre2grep rg ag ack sed gsed awk gawk mawk nawk perl")

// regexpOptions lists the options of find that take a regular expression.
var regexpOptions = []string{"-regex", "-iregex"}

// callExpandsBraces reports whether a simple command uses brace expansion. A program that takes a
// regular expression can be at any position, as in "xargs grep" or "git grep".
func callExpandsBraces(call *syntax.CallExpr) bool {
	takesRegexp := false
	for _, w := range call.Args {
		if expandsBraces(w, takesRegexp) {
			return true
		}
		word := text(w)
		takesRegexp = takesRegexp || slices.Contains(regexpPrograms, path.Base(word)) || slices.Contains(regexpOptions, word)
	}
	return false
}

// expandsBraces reports whether a word is meant for brace expansion. Unquoted JSON objects and
// regular expressions are not: they work in sh, and bash would split them. If mayBeRegexp is true,
// {N,M} and {N,} are always repeat counts.
func expandsBraces(w *syntax.Word, mayBeRegexp bool) bool {
	var b strings.Builder
	for _, part := range w.Parts {
		if lit, ok := part.(*syntax.Lit); ok {
			b.WriteString(lit.Value)
		} else {
			b.WriteByte('"')
		}
	}
	word := b.String()
	if !strings.Contains(word, "{") {
		return false
	}
	word = escaped().ReplaceAllString(word, `"`)
	for _, at := range braces().FindAllStringIndex(word, -1) {
		before, found := word[:at[0]], word[at[0]:at[1]]
		counts := repetition().FindStringSubmatch(found)
		isJSON := strings.Contains(found, `":`)
		isRegexp := counts != nil && (mayBeRegexp || counts[1] == counts[2] || strings.HasSuffix(before, "]"))
		if !isJSON && !isRegexp {
			return true
		}
	}
	return false
}
