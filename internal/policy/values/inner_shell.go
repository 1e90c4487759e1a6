package values

import (
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// innerShell matches the start of a command that runs its next argument as shell code.
var innerShell = lazyregexp.New(`^(eval|trap|(\S*/)?(ba|da|k|z)?sh( -\w+)* -[a-z]*c)$`)

// An InnerPlaceholder is a placeholder inside the code for a second shell, where mw cannot quote its value.
type InnerPlaceholder struct {
	Text    string // as written
	Program string // runs the code

	column int
	quote  byte // the quote that is open in the code, or 0
}

// InnerPlaceholders returns the placeholders in the code that a simple command passes to a shell. It omits a
// placeholder that is the whole code, because its value is meant to run.
func InnerPlaceholders(words, columns []string) (found []InnerPlaceholder) {
	for i, code := range words {
		if !strings.Contains(code, "{") || !innerShell().MatchString(strings.Join(words[:i], " ")) {
			continue
		}
		var quote byte
		for at := 0; at < len(code); at++ {
			r, _ := parsePlaceholder(code[at:], columns) // Fitting the command reports an error.
			switch c := code[at]; {
			case r.text != "" && r.text != code && r.column >= allColumns:
				found = append(found, InnerPlaceholder{r.text, words[0], r.column, quote})
				at += len(r.text) - 1
			case c == '\\' && quote != '\'':
				at++
			case c == quote:
				quote = 0
			case quote == 0 && (c == '"' || c == '\''):
				quote = c
			}
		}
	}
	return found
}

// Interprets reports whether the second shell would split or interpret the value in the given column of a row.
func (p InnerPlaceholder) Interprets(column int, value string) bool {
	switch {
	case p.column != allColumns && p.column != column:
		return false
	case p.quote == '\'':
		return strings.Contains(value, "'")
	case p.quote == '"':
		return strings.ContainsAny(value, "\"`$\\")
	}
	return strings.ContainsAny(value, " \t\n'\"`$\\;&|<>()*?[{") || strings.HasPrefix(value, "~") || strings.HasPrefix(value, "#")
}
