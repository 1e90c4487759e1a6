// Package console writes to the user's terminal. It sanitizes and truncates text, formats
// durations, keeps a progress bar below other output, and handles shared and broken pipes.
package console

import (
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/syntax/textwidth"
	"golang.org/x/term"
)

// Sanitize replaces non-printable characters, including newlines and escapes, with spaces. This
// makes untrusted text, such as znode contents, safe to print on a terminal.
func Sanitize(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
}

// Abbreviate sanitizes text and truncates it to at most n characters.
func Abbreviate(text string, n int) string {
	clean := []rune(Sanitize(text))
	if len(clean) > n {
		return string(clean[:n-1]) + "…"
	}
	return string(clean)
}

// TruncateLines truncates each line of text to the given number of columns, as ps does. Zero
// disables truncation.
func TruncateLines(text string, most int) string {
	if most <= 0 {
		return text
	}
	var cut strings.Builder
	for line := range strings.Lines(text) {
		cut.WriteString(TruncateLine(strings.TrimRight(line, " \n"), most) + "\n")
	}
	return cut.String()
}

// TruncateMiddle shortens text to at most n characters by removing its middle. The end is kept
// because the names of worker instances differ in their suffix.
func TruncateMiddle(text string, n int) string {
	all := []rune(text)
	if len(all) <= n {
		return text
	}
	return string(all[:n-10]) + "…" + string(all[len(all)-9:])
}

// TruncateLine shortens line to the given number of terminal columns.
func TruncateLine(line string, columns int) string {
	line, _ = textwidth.Truncate(line, columns)
	return line
}

// Width returns the width of the terminal w in columns, or 0 if w is not a terminal.
func Width(w io.Writer) int {
	if e, ok := w.(*escaper); ok {
		w = e.w
	}
	if f, ok := w.(*os.File); ok {
		if columns, _, err := term.GetSize(int(f.Fd())); err == nil {
			return columns
		}
	}
	return 0
}

// FormatAge formats the time elapsed from t to now in a single unit. It returns "" if t is zero.
func FormatAge(t, now time.Time) string {
	if t.IsZero() {
		return ""
	}
	return FormatDuration(max(0, now.Sub(t)))
}

// FormatUntil formats the time from now until t. Unlike [FormatDuration], it rounds to the nearest
// unit, so a delay of two hours still shows as 2h a few minutes later.
func FormatUntil(t, now time.Time) string {
	d := max(0, t.Sub(now))
	switch {
	case d >= 48*time.Hour-30*time.Minute:
		d = d.Round(24 * time.Hour)
	case d >= time.Hour-30*time.Second:
		d = d.Round(time.Hour)
	case d >= time.Minute-time.Second/2:
		d = d.Round(time.Minute)
	}
	return FormatDuration(d)
}

// FormatDuration formats a duration in a single unit, such as 1.5s or 3h.
func FormatDuration(d time.Duration) string {
	switch {
	case d < time.Second:
		return fmt.Sprintf("%dms", d.Milliseconds())
	case d < time.Minute:
		return fmt.Sprintf("%.1fs", d.Seconds())
	case d < time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	}
	return fmt.Sprintf("%dd", int(d.Hours()/24))
}

// FormatPairs formats a map as "a=1 b=2", sorted by key.
func FormatPairs(pairs map[string]string) string {
	var list []string
	for _, k := range slices.Sorted(maps.Keys(pairs)) {
		list = append(list, k+"="+pairs[k])
	}
	return strings.Join(list, " ")
}

// A Table aligns the tab-separated cells that are written to it. The caller must call Flush.
type Table struct{ *tabwriter.Writer }

// NewTable returns a table that writes to w.
func NewTable(w io.Writer) Table { return Table{tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)} }

// Field writes a row with a name and a sanitized value, unless the value is empty.
func (t Table) Field(name, value string) {
	if value != "" {
		fmt.Fprintf(t, "%s\t%s\n", name, Sanitize(value))
	}
}

// Wrap returns a label, followed by a text that is indented to the given column and wrapped to the given width.
// A width of 0 disables wrapping.
func Wrap(label, text string, column, width int) string {
	wrapped, line := "", fmt.Sprintf("%-*s", column-1, label)
	for word := range strings.FieldsSeq(text) {
		if width > 0 && utf8.RuneCountInString(line+" "+word) > width && strings.TrimSpace(line) != "" {
			wrapped += line + "\n"
			line = strings.Repeat(" ", column-1)
		}
		line += " " + word
	}
	return wrapped + line
}
