package top

import (
	"strings"
	"unicode"

	"github.com/rivo/uniseg"

	"github.com/mwqueue/mw/internal/syntax/textwidth"
)

// A Line is one row of the terminal, made of styled spans.
type Line []Span

// A Span is a piece of text with one style.
type Span struct {
	Text  string
	Style Style
}

// A Style is a set of text attributes. Monochrome terminals ignore the colors.
type Style uint8

// These styles can be combined.
const (
	Bold Style = 1 << iota
	Reverse
	Underline
	Red
	Green
)

// String returns the line's text without styles.
func (l Line) String() string {
	var b strings.Builder
	for _, s := range l {
		b.WriteString(s.Text)
	}
	return b.String()
}

func (l Line) width() (n int) {
	for _, s := range l {
		n += textwidth.Of(s.Text)
	}
	return n
}

// add appends text to the line if the result fits in the given number of columns.
func (l Line) add(columns int, text string, s Style) Line {
	if l.width()+textwidth.Of(text) > columns {
		return l
	}
	return append(l, Span{text, s})
}

const (
	joiner  = '\u200d' // The zero-width joiner combines several emoji into one.
	tabStop = 8
)

// Clean replaces unprintable characters with spaces, so the result is one line without control
// sequences.
func Clean(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) || r == joiner {
			return r
		}
		return ' '
	}, text)
}

// Output sanitizes one line of a program's output for display. It drops color sequences, and any
// text that was overwritten after a carriage return. Other control characters are shown in caret
// notation, such as ^[.
func Output(line string) string {
	line = strings.TrimRight(line, "\r")
	line = line[strings.LastIndexByte(line, '\r')+1:]
	var b strings.Builder
	column := 0
	for line != "" {
		if n := colorSequenceLen(line); n > 0 {
			line = line[n:]
			continue
		}
		text, rest, _, _ := uniseg.FirstGraphemeClusterInString(line, -1)
		switch r := []rune(text)[0]; {
		case r == '\t':
			text = strings.Repeat(" ", tabStop-column%tabStop)
		case r < ' ' || r == 0x7f:
			text = "^" + string(r^0x40)
		default:
			text = Clean(text)
		}
		b.WriteString(text)
		column += textwidth.Of(text)
		line = rest
	}
	return b.String()
}

// colorSequenceLen returns the length of the color or erase-line sequence at the start of text, or
// 0 if there is none.
func colorSequenceLen(text string) int {
	if !strings.HasPrefix(text, "\x1b[") {
		return 0
	}
	for i := 2; i < len(text); i++ {
		switch c := text[i]; {
		case c == 'm' || c == 'K':
			return i + 1
		case c != ';' && c != ':' && (c < '0' || c > '9'):
			return 0
		}
	}
	return 0
}

// fit truncates or pads text to exactly n columns.
func fit(text string, n int, right bool) string {
	text, w := textwidth.Truncate(text, n)
	if right {
		return strings.Repeat(" ", max(0, n-w)) + text
	}
	return text + strings.Repeat(" ", max(0, n-w))
}

// wrap splits text into lines of at most n columns. It returns at least one line.
func wrap(text string, n int) (parts []string) {
	used, begin, at := 0, 0, 0
	for rest, state := text, -1; rest != ""; {
		var cluster string
		var w int
		cluster, rest, w, state = uniseg.FirstGraphemeClusterInString(rest, state)
		if used+w > n && at > begin {
			parts = append(parts, text[begin:at])
			begin, used = at, 0
		}
		used += w
		at += len(cluster)
	}
	return append(parts, text[begin:])
}
