package values

import (
	"errors"
	"fmt"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// ErrNoColumn reports that a placeholder has a name that no column has.
var ErrNoColumn = errors.New("there is no column")

var (
	identifier = lazyregexp.New(`^[\pL_][\pL\pN_-]*$`)

	// nameSyntax matches a column's title, such as "Dose (mg)", "dose.mg" or "% done", with any modifier.
	nameSyntax = lazyregexp.New(`^[\pL\pN_%#(][^{$"\x60;=|<>\\*!]*$`)
	letter     = lazyregexp.New(`\pL`)

	// qualifier matches a title's unit or bound, which may have any punctuation, as in "Price ($)" or "Age >65".
	qualifier = lazyregexp.New(`\s\([^()]*\)|\s\[[^\[\]]*\]|\s?[<>]=?\s?[0-9.]+`)

	// codeSyntax matches what occurs in brace expansions, objects, templates and format strings, but not in titles.
	codeSyntax = lazyregexp.New(`\.\.[^/]|\+\+|--|&&|\s\.|,(\S|$)|:\W|:\d|:\pL$|\s$|^[sy]/.*/.*/`)

	// braceLanguage matches the programs that take code with braces as an argument, and statement matches such code.
	braceLanguage = lazyregexp.New(`\b([gmn]?awk|(go)?jq|yq|perl)\b`)
	statement     = lazyregexp.New(`^(printf?|say|exit|next|getline|delete|return|if|for|while|close|system)\b|[,:]`)
)

// checkUnknownName returns an error if rest starts with a name in braces, which is known to be no placeholder. Such a
// name is probably a column that the table lacks, and must not reach the command as text.
func (f *rewriter) checkUnknownName(before, rest string) error {
	if rest[0] != '{' {
		return nil
	}
	name, _, closed := strings.Cut(rest[1:], "}")
	names := columnList(f.columns)
	if !closed || names == "" || f.hasProgramText && statement().MatchString(name) {
		return nil
	}
	plain := qualifier().ReplaceAllString(name, "")
	isTitle := nameSyntax().MatchString(plain) && letter().MatchString(plain) && !codeSyntax().MatchString(plain)
	if identifier().MatchString(name) || isTitle && !strings.HasSuffix(before, "$") { // as in sh -c 'echo ${f%.txt}'
		return fmt.Errorf("%w for {%s}, only %s. To pass {%[2]s} to the command literally, write { %[2]s }", ErrNoColumn, name, names)
	}
	return nil
}

// NamesColumn reports whether a command has a placeholder with the name of one of the columns.
func NamesColumn(command string, columns []string) bool {
	for i := range len(command) {
		r, err := parsePlaceholder(command[i:], columns)
		if err == nil && r.text != "" && r.column >= 0 && !integer().MatchString(strings.Trim(r.text, "{}./")) {
			return true
		}
	}
	return false
}

// foldSpace replaces each run of white space with one space, and removes it at both ends. Spreadsheets put line
// breaks and no-break spaces into their headers.
func foldSpace(name string) string { return strings.Join(strings.Fields(name), " ") }

// columnList formats up to ten column names for an error message.
func columnList(columns []string) string {
	var names []string
	for _, column := range columns {
		if column != "" {
			names = append(names, column)
		}
	}
	if len(names) > 10 {
		names = append(names[:10], "…")
	}
	return strings.Join(names, ", ")
}
