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
	"time"
	"unicode"

	"github.com/mwqueue/mw/internal/textwidth"
	"golang.org/x/term"
)

// Sanitize makes text of a znode, which anybody may have written, safe for a
// terminal: one line, and no sequences that a terminal obeys.
func Sanitize(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
}

// Abbreviate cuts text to one plain line of n characters at most.
func Abbreviate(text string, n int) string {
	clean := []rune(Sanitize(text))
	if len(clean) > n {
		return string(clean[:n-1]) + "…"
	}
	return string(clean)
}

// TruncateLines cuts each line to that many columns, as ps does. With 0 it cuts none.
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

// TruncateMiddle cuts text to n characters at most. It keeps the end, which tells apart the
// instances of workers.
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

// Width returns how many columns w has, 0 if it is no terminal.
func Width(w io.Writer) int {
	if f, ok := w.(*os.File); ok {
		if columns, _, err := term.GetSize(int(f.Fd())); err == nil {
			return columns
		}
	}
	return 0
}

// FormatAge shows how long before now t was, in one unit.
func FormatAge(t, now time.Time) string {
	if t.IsZero() {
		return ""
	}
	return FormatDuration(max(0, now.Sub(t)))
}

// FormatUntil shows how long it is until t. In contrast to took it rounds to the nearest: what was to
// come in 2h is that for the next minutes, too.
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

// FormatDuration shows a duration in one unit, as precise as a person cares for.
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

// FormatPairs shows labels and the like as "a=1 b=2".
func FormatPairs(pairs map[string]string) string {
	var list []string
	for _, k := range slices.Sorted(maps.Keys(pairs)) {
		list = append(list, k+"="+pairs[k])
	}
	return strings.Join(list, " ")
}
