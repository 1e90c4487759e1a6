package shellsyntax

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"mvdan.cc/sh/v3/syntax"
)

// A Template is a command line with placeholders. It replaces each placeholder with references to
// variables, quoted so that the shell uses their values as text.
type Template struct {
	Places   []Place // one for each placeholder
	Unparsed bool    // the parser rejects the line; see [Template.locateByQuotes]

	line      string // the command line, with a marker for each placeholder
	prefix    string // starts the variable name in each marker, and occurs nowhere else in the line
	documents []edit // the changes that unquote here-documents
	intricate bool   // see [IsIntricate]
}

// A Place describes the position of a placeholder in the shell's grammar.
type Place struct {
	InComment bool

	// Arithmetic names the construct in which bash evaluates the value as an expression, if any. An
	// expression such as a[$(command)] runs the command.
	Arithmetic string

	reexpanded    string // names the construct in which bash expands the value a second time, if any
	isUnparsed    bool   // the construct is unknown
	isGlob        bool   // dash uses the value as a pattern, despite the quotes
	before, after string // the quotes around a reference
	isList        bool   // several values become several words
	start, end    int    // the marker's offsets in Template.line
}

// An edit replaces a range of bytes of a line.
type edit struct {
	start, end int
	text       string
}

// ParseTemplate parses a command line that has a placeholder between each two of the given pieces. It
// returns an error if the quoting of a placeholder is unclear, or if a placeholder is where no variable can be.
func ParseTemplate(pieces []string) (*Template, error) {
	t := &Template{prefix: "MW_PLACE_"}
	for whole := strings.Join(pieces, ""); strings.Contains(whole, t.prefix); {
		t.prefix += "X"
	}
	var line strings.Builder
	for i, piece := range pieces {
		if i > 0 {
			// Without the final underscore, the parser would end a here-document at the line {}EOF.
			start := line.Len()
			line.WriteString("${" + t.prefix + strconv.Itoa(i-1) + "}_")
			t.Places = append(t.Places, Place{InComment: true, start: start, end: line.Len()})
		}
		line.WriteString(piece)
	}
	t.line = line.String()
	err := t.locate(t.line)
	if t.Unparsed && t.locateByQuotes() {
		return t, nil
	}
	return t, err
}

// standIns replaces what the parser would misread with ordinary text of the same length. Shells treat a
// carriage return as part of a word, and workers replace {%} with a number.
var standIns = strings.NewReplacer("\r", "%", "{%}", "111")

// parseAnyShell parses a line in the first language that accepts it.
func parseAnyShell(line string) (*syntax.File, error) {
	if !utf8.ValidString(line) {
		return nil, errors.New("it is not valid UTF-8")
	}
	var first error
	for _, lang := range []syntax.LangVariant{syntax.LangBash, syntax.LangPOSIX, syntax.LangMirBSDKorn, syntax.LangZsh} {
		file, err := parse(standIns.Replace(line), lang)
		if err == nil {
			return file, nil
		}
		first = cmp.Or(first, err)
	}
	if e, ok := errors.AsType[syntax.ParseError](first); ok { // The markers have shifted the column.
		return nil, fmt.Errorf("line %d: %s", e.Pos.Line(), e.Text)
	}
	return nil, first
}

// Expand returns the command line with placeholder i replaced by references to the variables names[i].
func (t *Template) Expand(names [][]string) string {
	edits := slices.Clone(t.documents)
	for i, p := range t.Places {
		separator := "} ${"
		if p.isList {
			separator = `}" "${`
		}
		edits = append(edits, edit{p.start, p.end, p.before + "${" + strings.Join(names[i], separator) + "}" + p.after})
	}
	slices.SortFunc(edits, func(a, b edit) int { return a.start - b.start })
	var b strings.Builder
	done := 0
	for _, e := range edits {
		b.WriteString(t.line[done:e.start])
		b.WriteString(e.text)
		done = e.end
	}
	return b.String() + t.line[done:]
}

var (
	integer      = lazyregexp.New(`^[-+]?[0-9]+$`)
	substitution = lazyregexp.New("`|[$<>][({]")
)

// Check returns an error if the shell would interpret the value in this place, despite the quotes.
func (p Place) Check(value string) error {
	switch {
	case p.Arithmetic != "" && !integer().MatchString(value):
		return fmt.Errorf("%.60q is not an integer, but its placeholder is inside %s", value, p.Arithmetic)
	case p.reexpanded != "" && strings.ContainsAny(value, "$`\\'\"*?[{(~"):
		return fmt.Errorf("bash would interpret the special characters of %.60q %s", value, p.reexpanded)
	case p.isUnparsed && substitution().MatchString(value):
		return fmt.Errorf("the shell could run a part of %.60q, because mw cannot parse the command line: "+
			"move the line into a script that takes {} as an argument", value)
	case p.isGlob && strings.ContainsAny(value, `*?[\`):
		return fmt.Errorf("sh would use %.60q as a pattern: assign ${name#…} or ${name%%…} to a variable before the here-document", value)
	}
	return nil
}

// IsIntricate reports whether matching quotes and parentheses may not be enough to quote the placeholders
// between the pieces. That is the case in a here-document, for example.
func IsIntricate(pieces []string) bool {
	if len(pieces) < 2 {
		return false
	}
	t, err := ParseTemplate(pieces)
	return err != nil || t.Unparsed || t.intricate
}
