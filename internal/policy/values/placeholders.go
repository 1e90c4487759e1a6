package values

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// FitArgv validates the placeholders in a command against the given columns, and rewrites them in
// the canonical form that package task/array expands. If the command has no placeholder, FitArgv
// appends {}. It returns an error for placeholders that would expand incorrectly or not at all.
//
// If there are no columns, {} stands for the element's number. Nothing is appended in that case,
// because the command can read the number from MW_INDEX.
func FitArgv(words []string, columns []string) ([]string, error) {
	if len(words) == 0 || words[0] == "" {
		return nil, errors.New("there is no command")
	}
	f := newRewriter(strings.Join(words, " "), columns)
	var fitted []string
	for _, w := range words {
		word, err := f.rewrite(w, func(_ string, r placeholder) error {
			if r.column == allColumns && len(columns) > 1 && r.text != w {
				return fmt.Errorf("%.60q has room for one value, but each element has %d: write {1}, {2}, …", w, len(columns))
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		fitted = append(fitted, word)
	}
	if !f.replaced {
		fitted = append(fitted, "{}")
	}
	return fitted, nil
}

// FitPattern is like [FitArgv], but for a file pattern, to which nothing is appended. A position stays as it is written.
func FitPattern(pattern string, columns []string) (string, error) {
	f := newRewriter("", columns)
	f.keepsPositions = true
	return f.rewrite(pattern, func(string, placeholder) error { return nil })
}

// FindPlaceholder returns the first placeholder in a text that is not a command, or "" if the text has none.
func FindPlaceholder(text string, columns []string) string {
	for i := range len(text) {
		if r, err := parsePlaceholder(text[i:], columns); err == nil && r.text != "" && !strings.HasSuffix(text[:i], "$") {
			return r.text
		}
	}
	return ""
}

// itemVariable matches a shell's reference to a variable that holds the value.
var itemVariable = lazyregexp.New(`\$(\{'*)?MW_(ITEM(_JSON)?\b|FIELD_)`)

// FitShell is like [FitArgv], but for a shell command line. There, $MW_ITEM, $MW_ITEM_JSON and $MW_FIELD_name count
// as placeholders too.
func FitShell(line string, columns []string) (string, error) {
	line = strings.TrimRight(line, " \t\r\n")
	if line == "" {
		return "", errors.New("there is no command")
	}
	f := newRewriter(line, columns)
	f.shell, f.replaced = true, f.replaced || itemVariable().MatchString(line)
	var pieces []string // the text around the placeholders
	var found []placeholder
	done := 0
	fitted, err := f.rewrite(line, func(before string, r placeholder) error {
		switch backslashes := len(before) - len(strings.TrimRight(before, `\`)); {
		case strings.HasSuffix(before, "$"):
			return fmt.Errorf("$%s is ambiguous: it is a shell variable, and %[1]s is also a placeholder; write one of them differently", r.text)
		case backslashes%2 == 1:
			return fmt.Errorf(`\%s does not escape the placeholder: for literal braces, write { } with a space, or '{''}'`, r.text)
		case r.column != slotNumber: // The worker inserts the slot's number as text.
			pieces, found, done = append(pieces, before[done:]), append(found, r), len(before)+len(r.text)
		}
		return nil
	})
	switch {
	case err != nil:
	case !f.replaced:
		fitted, err = fitted+" {}", checkAppending(line)
	case len(found) > 0:
		err = checkPlaces(append(pieces, line[done:]), found, len(columns) > 0)
	}
	if err != nil {
		return "", err
	}
	return fitted, nil
}

// checkAppending returns an error unless a value at the end of the line is an operand of its last command.
func checkAppending(line string) error {
	t, err := shellsyntax.ParseTemplate([]string{line + " ", ""})
	alone, aloneErr := shellsyntax.ParseTemplate([]string{line})
	if err != nil && aloneErr != nil {
		return aloneErr
	}
	breaksSyntax := err != nil || t.Unparsed && !alone.Unparsed
	endsInOperator := strings.IndexByte(`;&|(\`, line[len(line)-1]) >= 0
	if breaksSyntax || endsInOperator || t.Places[0].InComment || t.Places[0].Arithmetic != "" {
		return fmt.Errorf("the value cannot be appended to %.60q: write {} where it belongs", line)
	}
	return nil
}

// checkPlaces returns an error if a placeholder is where its value would not stay text. Element numbers
// are safe in arithmetic.
func checkPlaces(pieces []string, found []placeholder, hasValues bool) error {
	t, err := shellsyntax.ParseTemplate(pieces)
	if err != nil {
		return err
	}
	for i, r := range found {
		if construct := t.Places[i].Arithmetic; construct != "" && hasValues && r.column != elementNumber {
			return fmt.Errorf("%s is inside %s, where bash could execute the value: compare numbers with [ … ], or, "+
				"if all values are numbers, begin the line with v=%[1]s; and write v here", r.text, construct)
		}
	}
	return nil
}

// A rewriter validates and canonicalizes the placeholders of one command.
type rewriter struct {
	columns        []string
	shell          bool // the command is a shell command line
	hasProgramText bool // the command calls a program whose own language uses braces
	keepsPositions bool // {2} is not replaced by the name of that column
	replaced       bool // a placeholder was found, so "{}" need not be appended
}

// newRewriter returns a rewriter for a command. If there are no columns, there is no value to
// append, so the replaced field is set from the start.
func newRewriter(command string, columns []string) rewriter {
	if len(columns) == 0 {
		return rewriter{columns: []string{""}, replaced: true}
	}
	return rewriter{columns: columns, hasProgramText: columnList(columns) != "" && braceLanguage().MatchString(command)}
}

// rewrite returns text with its placeholders in the canonical form that package task/array expands.
// It calls validate with each placeholder and the text that precedes the placeholder.
func (f *rewriter) rewrite(text string, validate func(before string, r placeholder) error) (string, error) {
	var b strings.Builder
	done := 0
	for i := 0; i < len(text); {
		r, err := parsePlaceholder(text[i:], f.columns)
		if err == nil && r.text == "" {
			err = f.checkUnknownName(text[:i], text[i:])
		}
		if err != nil && f.shell && strings.HasSuffix(text[:i], "$") {
			err = nil // ${HOME} is a shell variable, not a placeholder
		}
		if err != nil {
			return "", err
		}
		if r.text == "" {
			i++
			continue
		}
		if err := validate(text[:i], r); err != nil {
			return "", err
		}
		b.WriteString(text[done:i])
		if f.keepsPositions && integer().MatchString(strings.Trim(r.text, "{}./")) {
			b.WriteString(r.text)
		} else {
			b.WriteString(r.canonical(f.columns))
		}
		i += len(r.text)
		done, f.replaced = i, true
	}
	b.WriteString(text[done:])
	return b.String(), nil
}

// A placeholder is a parsed replacement string, such as {2/.}.
type placeholder struct {
	text     string // as written in the command
	column   int    // zero-based index, allColumns, elementNumber or slotNumber
	modifier string // ".", "/", "//", "/." or empty
}

const (
	allColumns    = -1 // {}
	elementNumber = -2 // {#}
	slotNumber    = -3 // {%}
)

var (
	integer = lazyregexp.New(`^-?[0-9]+$`)

	// safeName matches column names that cannot be mistaken for other placeholder syntax.
	safeName = lazyregexp.New(`^[^{}#%=]*[^{}#%=./]$`)
)

// parsePlaceholder parses the placeholder at the start of s. If there is none, the result's text is
// empty.
func parsePlaceholder(s string, columns []string) (r placeholder, err error) {
	if s[0] != '{' {
		return r, nil
	}
	end := strings.IndexByte(s, '}')
	if end < 0 {
		return r, nil
	}
	inner := s[1:end]
	switch {
	case inner == "#":
		return placeholder{text: s[:end+1], column: elementNumber}, nil
	case inner == "%":
		return placeholder{text: s[:end+1], column: slotNumber}, nil
	case len(inner) > 1 && inner[0] == '=' && strings.HasSuffix(inner, "="):
		return r, errors.New("{= … =} is not supported, because mw does not evaluate Perl: write a script and call it with {}")
	}
	for _, cut := range []string{"", "/.", "//", "/", "."} {
		name, ok := strings.CutSuffix(inner, cut)
		if !ok {
			continue
		}
		column, found, err := findColumn(name, columns)
		if err != nil {
			return r, fmt.Errorf("%s: %w", s[:end+1], err)
		}
		if found {
			return placeholder{s[:end+1], column, cut}, nil
		}
	}
	return r, nil
}

// findColumn resolves a column name or a one-based position. An exact name match takes precedence
// over a match that ignores case and the kind of white space.
func findColumn(name string, columns []string) (column int, found bool, err error) {
	if name == "" {
		return allColumns, true, nil
	}
	exact := matchingColumns(columns, func(c string) bool { return c == name })
	if len(exact) == 0 && name == strings.TrimSpace(name) { // { name } is literal text.
		folded := foldSpace(name)
		exact = matchingColumns(columns, func(c string) bool { return strings.EqualFold(foldSpace(c), folded) })
	}
	if len(exact) > 1 {
		return 0, false, fmt.Errorf("columns %d and %d both have this name: rename one, or write {%[1]d}", exact[0]+1, exact[1]+1)
	}
	if !integer().MatchString(name) {
		if len(exact) == 1 {
			return exact[0], true, nil
		}
		return 0, false, nil
	}
	n, _ := strconv.Atoi(name)
	if n < 0 {
		n += len(columns) + 1
	}
	if len(exact) == 1 && exact[0] != n-1 {
		return 0, false, fmt.Errorf("this is both the name of column %d and the position of another column: rename the column", exact[0]+1)
	}
	if n < 1 || n > len(columns) {
		return 0, false, fmt.Errorf("no such value: an element has %d. To pass %s to the command literally, as in a regular expression, write {%[3]s,%[3]s}", len(columns), "{"+name+"}", name)
	}
	return n - 1, true, nil
}

func matchingColumns(columns []string, is func(string) bool) (found []int) {
	for i, column := range columns {
		if is(column) {
			found = append(found, i)
		}
	}
	return found
}

// canonical returns the placeholder in the form that package task/array expands.
func (r placeholder) canonical(columns []string) string {
	switch r.column {
	case elementNumber:
		return "{#}"
	case slotNumber:
		return task.SlotPlaceholder
	case allColumns:
		return "{" + r.modifier + "}"
	}
	return "{" + columnKeys(columns)[r.column] + r.modifier + "}"
}

// columnKeys returns each column's JSON key in an element's value. The key is the column's
// one-based position if its name is empty, duplicated, numeric, or could be mistaken for other
// placeholder syntax.
func columnKeys(columns []string) []string {
	all := make([]string, len(columns))
	for i, column := range columns {
		same := matchingColumns(columns, func(c string) bool { return c == column })
		if all[i] = column; len(same) > 1 || !safeName().MatchString(column) || integer().MatchString(column) {
			all[i] = strconv.Itoa(i + 1)
		}
	}
	return all
}
