package shellsyntax

import (
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

var (
	// quotingToken matches the start of a text up to where the quoting may change.
	quotingToken = lazyregexp.New(`(?s)^(\\.|\$[({']|<<<?|\w+|.)`)

	assignmentWord = lazyregexp.New(`^\w+\+?=`)
)

// locateByQuotes describes the places in a line that the parser rejects, although its shell may accept it.
// Examples are zsh's short loops, and some keys of bash's associative arrays. It reports false if the
// quoting of a placeholder depends on more than quotes, parentheses and comments.
func (t *Template) locateByQuotes() bool {
	open := " " // the unclosed quotes and brackets, innermost last
	places := t.Places
	for at := 0; at < len(t.line); {
		rest, inner := t.line[at:], open[len(open)-1]
		token := rest[:1]
		switch {
		case len(places) > 0 && at >= places[0].start:
			if at > places[0].start || strings.Contains(open, "{") {
				return false
			}
			t.describeByQuote(&places[0], inner)
			at, places = places[0].end, places[1:]
			continue
		case inner != '\'':
			token = quotingToken().FindString(rest)
		}
		switch pair := string(inner) + token; {
		case pair == `''`, pair == `""`, pair == "()", pair == "{}":
			open = open[:len(open)-1]
		case inner == '\'':
		case token == "$(", token == "${", token == `"`:
			open += token[len(token)-1:]
		case inner == '"' && token != "`":
		case token == "`", token == "<<", token == "$'", pair == "(case", pair == "{'":
			return len(places) == 0
		case token == "'", token == "(":
			open += token
		case token == "#" && inner != '{' && (at == 0 || strings.Contains(" \t\n;&|", t.line[at-1:at])):
			token, _, _ = strings.Cut(rest, "\n")
			for len(places) > 0 && places[0].start < at+len(token) {
				places = places[1:]
			}
		}
		at += len(token)
	}
	return open == " "
}

// describeByQuote completes a place, given the innermost quote or bracket around it.
func (t *Template) describeByQuote(p *Place, inner byte) {
	p.InComment, p.isUnparsed = false, true
	switch inner {
	case '"':
	case '\'':
		p.before, p.after = `'"`, `"'`
	default:
		word := t.line[strings.LastIndexAny(t.line[:p.start], " \t\n;&|(")+1 : p.start]
		p.before, p.after, p.isList = `"`, `"`, !assignmentWord().MatchString(word)
	}
}
