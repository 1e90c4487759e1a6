package top

import (
	"bytes"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/textwidth"
)

const (
	maxPagerLines = 10_000   // The number of lines that a pager keeps.
	maxLineBytes  = 16 << 10 // A longer line is split after this many bytes.
)

// A pager is a scrollable view of a growing text.
type pager struct {
	title     string
	note      string   // The final status, set when the text is complete.
	text      []string // The complete lines, sanitized by Output.
	partial   []byte   // The unterminated last line.
	truncated bool     // Set if older text has been dropped.
	first     int      // The index of the top line. It is used only if the scrolled field is set.
	scrolled  bool     // Set if the user has scrolled up. The view then does not follow new text.
}

func newPager(title string) *pager { return &pager{title: Clean(title)} }

func (p *pager) write(text []byte) {
	for len(text) > 0 {
		line, rest, ended := bytes.Cut(text, []byte("\n"))
		if room := maxLineBytes - len(p.partial); len(line) > room {
			line, rest, ended = line[:room], text[room:], true
		}
		p.partial = append(p.partial, line...)
		if ended {
			p.text = append(p.text, Output(string(p.partial)))
			p.partial = p.partial[:0]
		}
		text = rest
	}
	if n := len(p.text) - maxPagerLines; n > 0 {
		p.text = append(p.text[:0], p.text[n:]...)
		p.truncated = true
		p.first = max(0, p.first-n)
	}
}

// all returns all lines, including an unterminated last line.
func (p *pager) all() []string {
	if len(p.partial) == 0 {
		return p.text
	}
	return append(p.text[:len(p.text):len(p.text)], Output(string(p.partial)))
}

// press handles a key and returns false if the pager should close. The visible height is n lines.
func (p *pager) press(k Key, n int) bool {
	if !p.scrolled {
		p.first = max(0, len(p.all())-n)
	}
	switch k {
	case "q", KeyEscape, KeyLeft, KeyBackspace:
		return false
	case KeyUp, "k":
		p.first--
	case KeyDown, "j", KeyEnter:
		p.first++
	case KeyPageUp, "b":
		p.first -= n
	case KeyPageDown, " ":
		p.first += n
	case KeyHome, "g":
		p.first = 0
	case KeyEnd, "G":
		p.first = len(p.all())
	default:
		return true
	}
	last := max(0, len(p.all())-n)
	p.first = max(0, min(p.first, last))
	p.scrolled = p.first < last || k == KeyHome || k == "g"
	return true
}

// lines renders the pager at the full size of the terminal.
func (p *pager) lines(columns, rows int) []Line {
	title, _ := textwidth.Truncate(p.title, columns)
	lines := []Line{{{title, Bold | Underline}}}
	n := max(1, rows-2)
	var shown []string
	if all := p.all(); p.scrolled {
		for _, line := range all[min(p.first, len(all)):] {
			if shown = append(shown, wrap(line, columns)...); len(shown) >= n {
				break
			}
		}
		shown = shown[:min(len(shown), n)]
	} else {
		for i := len(all) - 1; i >= 0 && len(shown) < n; i-- {
			shown = append(wrap(all[i], columns), shown...)
		}
		shown = shown[max(0, len(shown)-n):]
	}
	if len(shown) == 0 && p.note == "" {
		shown = []string{"", "  no output yet"}
	}
	for _, text := range shown {
		lines = append(lines, Line{{text, 0}})
	}
	for len(lines) < rows-1 {
		lines = append(lines, nil)
	}
	return append(lines, p.statusLine(columns))
}

func (p *pager) statusLine(columns int) (l Line) {
	l = l.add(columns, "Esc", Bold).add(columns, " back  ", 0).add(columns, "PgUp PgDn", Bold).add(columns, " read  ", 0)
	if p.scrolled {
		l = l.add(columns, "End", Bold).add(columns, " follow  ", 0)
	}
	note := p.note
	if p.truncated {
		note = strings.TrimSpace(note + " (older lines were dropped)")
	}
	if note != "" {
		text, _ := textwidth.Truncate(note, columns-l.width())
		l = append(l, Span{text, Bold})
	}
	return l
}
