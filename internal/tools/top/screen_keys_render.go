package top

import (
	"context"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/syntax/textwidth"
)

// A Key is a typed character or the name of a special key.
type Key string

// These are the special keys.
const (
	KeyUp        Key = "Up"
	KeyDown      Key = "Down"
	KeyLeft      Key = "Left"
	KeyRight     Key = "Right"
	KeyPageUp    Key = "PgUp"
	KeyPageDown  Key = "PgDn"
	KeyHome      Key = "Home"
	KeyEnd       Key = "End"
	KeyEnter     Key = "Enter"
	KeyEscape    Key = "Esc"
	KeyTab       Key = "Tab"
	KeyBackTab   Key = "Shift-Tab"
	KeyBackspace Key = "Backspace"
	KeyClear     Key = "Ctrl-U"
	KeyQuit      Key = "Ctrl-C"
)

// A Screen holds the state of the UI. It does no I/O and is not safe for concurrent use.
type Screen struct {
	data    Data
	views   []*view
	current int  // The index of the visible view.
	opener  int  // The index of the view to which Esc returns if the opened field is set.
	opened  bool // Set while the visible view shows the contents of a row.
	columns int
	rows    int

	typing      bool   // Set while the user is editing the filter.
	savedFilter string // The filter to restore if the user cancels the edit.
	unconfirmed *Order // The action that awaits confirmation.
	pager       *pager // The pager that covers the table, or nil.

	message   string // Shown in the status line until the next key press.
	isError   bool
	pollError string // The error of the last poll, if it failed.
	quit      bool
}

// An Order is an action to run on a row. [Screen.Press] returns it, and the caller runs it.
type Order struct {
	Action Action
	Row    Row
}

// NewScreen returns a screen without data.
func NewScreen(sheets []Sheet) *Screen {
	s := &Screen{columns: 80, rows: 24}
	for _, sheet := range sheets {
		s.views = append(s.views, newView(sheet))
	}
	return s
}

// Resize sets the size of the terminal.
func (s *Screen) Resize(columns, rows int) { s.columns, s.rows = max(columns, 1), max(rows, 1) }

// Set replaces the displayed data.
func (s *Screen) Set(d Data) {
	if s.data.Sheets == nil {
		s.message = "" // Clear the loading message.
	}
	s.data, s.pollError = d, ""
	for i, v := range s.views {
		v.set(d.Sheets[i])
	}
}

// Fail displays the error of a failed poll above the previous data.
func (s *Screen) Fail(err error) { s.pollError = Clean(err.Error()) }

// Say shows a message in the status line until the next key press. If the bad parameter is true,
// the message is styled as an error.
func (s *Screen) Say(text string, bad bool) { s.message, s.isError = Clean(text), bad }

// Done reports whether the user has quit.
func (s *Screen) Done() bool { return s.quit }

// Reading reports whether a pager covers the table.
func (s *Screen) Reading() bool { return s.pager != nil }

// Write appends an action's output to the pager. If the dropped parameter is true, the pager shows
// that earlier output is missing.
func (s *Screen) Write(p []byte, dropped bool) {
	if s.pager != nil {
		s.pager.write(p)
		s.pager.truncated = s.pager.truncated || dropped
	}
}

// End marks the pager's text as complete, and shows the given note in the status line.
func (s *Screen) End(note string) {
	if s.pager != nil {
		s.pager.note = Clean(note)
	}
}

func (s *Screen) view() *view { return s.views[s.current] }

// Press handles a key. It returns an action and true if the caller must run that action.
func (s *Screen) Press(k Key) (Order, bool) {
	s.message = ""
	switch {
	case k == KeyQuit:
		s.quit = true
	case s.unconfirmed != nil:
		return s.answer(k)
	case s.typing:
		s.typeFilter(k)
	case s.pager != nil:
		if !s.pager.press(k, s.rows-2) {
			s.pager = nil
		}
	default:
		return s.browse(k)
	}
	return Order{}, false
}

func (s *Screen) answer(k Key) (Order, bool) {
	o := *s.unconfirmed
	s.unconfirmed = nil
	if k != "y" && k != "Y" {
		s.Say("aborted", false)
		return Order{}, false
	}
	return o, true
}

func (s *Screen) typeFilter(k Key) {
	v := s.view()
	switch k {
	case KeyEnter:
		s.typing = false
	case KeyEscape:
		s.typing, v.filter = false, s.savedFilter
	case KeyClear:
		v.filter = ""
	case KeyBackspace:
		_, n := utf8.DecodeLastRuneInString(v.filter)
		v.filter = v.filter[:len(v.filter)-n]
	case KeyUp, KeyDown:
		s.typing = false
		s.browse(k)
		return
	default:
		if utf8.RuneCountInString(string(k)) == 1 && len(v.filter) < 200 {
			v.filter += Clean(string(k))
		}
	}
	v.arrange()
}

// browse handles a key while a table is visible.
func (s *Screen) browse(k Key) (Order, bool) {
	v := s.view()
	for _, a := range v.sheet.Actions {
		if a.Key == k {
			return s.act(a)
		}
	}
	height := s.tableRows()
	switch k {
	case "q":
		s.quit = true
	case "?":
		s.pager = newPager("Keys")
		s.pager.scrolled = true
		s.pager.write([]byte(s.help()))
	case KeyEscape:
		if s.opened && v.filter == "" {
			s.current = s.opener
		}
		v.filter = ""
		v.arrange()
	case "/":
		s.typing, s.savedFilter = true, v.filter
	case "s":
		v.sortNext(s.columns)
	case "S":
		v.descending = !v.descending
		v.arrange()
	case KeyUp, "k":
		v.selectRow(v.selected - 1)
	case KeyDown, "j":
		v.selectRow(v.selected + 1)
	case KeyPageUp:
		v.first -= height
		v.selectRow(v.selected - height)
	case KeyPageDown, " ":
		v.first += height
		v.selectRow(v.selected + height)
	case KeyHome, "g":
		v.selectRow(0)
	case KeyEnd, "G":
		v.selectRow(len(v.rows))
	case KeyTab, KeyRight:
		s.current = (s.current + 1) % len(s.views)
	case KeyBackTab, KeyLeft:
		s.current = (s.current + len(s.views) - 1) % len(s.views)
	default:
		if len(k) == 1 && k[0] >= '1' && int(k[0]-'1') < len(s.views) {
			s.current = int(k[0] - '1')
		}
	}
	s.opened = s.opened && s.view() == v
	return Order{}, false
}

// act starts an action on the selected row.
func (s *Screen) act(a Action) (Order, bool) {
	row, ok := s.view().row()
	if !ok {
		return Order{}, false
	}
	o := Order{Action: a, Row: row}
	switch {
	case a.Open != nil && a.Open(row):
		if s.current != a.To {
			s.opener, s.opened, s.current = s.current, true, a.To
		}
		*s.view() = *newView(s.view().sheet)
		// The caller polls again after every action.
		return Order{Action{Help: "open", Do: func(context.Context, Row, io.Writer) error { return nil }}, row}, true
	case a.Do == nil:
		s.current = a.To
		s.view().filter = row.ID
		s.view().arrange()
		return Order{}, false
	case a.Ask != "":
		s.unconfirmed = &o
		return Order{}, false
	case a.Page:
		s.pager = newPager(row.Name + ": " + a.Help + "   " + row.About)
	}
	return o, true
}

func (s *Screen) help() string {
	var b strings.Builder
	add := func(key Key, what string) { fmt.Fprintf(&b, "  %-18s %s\n", key, what) }
	add("Tab, 1 2 3 …", "switch tables")
	add("Up Down PgUp PgDn", "select a row (also Home and End)")
	add("/", "filter rows by words; Esc clears the filter")
	add("s, S", "sort by the next column; reverse the order")
	add("?, q", "show this help; quit")
	for _, v := range s.views {
		if len(v.sheet.Actions) == 0 {
			continue
		}
		fmt.Fprintf(&b, "\nActions on the selected row of %q:\n", v.sheet.Name)
		for _, a := range v.sheet.Actions {
			more := ""
			if a.Ask != "" {
				more = " (asks for confirmation)"
			}
			add(a.Key, a.Help+more)
		}
	}
	return b.String()
}

// tableRows returns the number of table rows that fit on the screen.
func (s *Screen) tableRows() int { return max(1, s.rows-5) }

// Lines renders the screen. The result never exceeds the terminal's height.
func (s *Screen) Lines() []Line {
	var lines []Line
	if s.pager != nil {
		lines = s.pager.lines(s.columns, s.rows)
	} else {
		lines = append(lines, s.titleLine(), s.meterLine(), s.tabs())
		lines = append(lines, s.view().lines(s.columns, s.tableRows())...)
		for len(lines) < s.rows-1 {
			lines = append(lines, nil)
		}
		lines = append(lines[:max(0, s.rows-1)], s.statusLine())
	}
	return lines[:min(len(lines), s.rows)]
}

func (s *Screen) titleLine() Line {
	title := Clean(s.data.Title)
	if s.pollError != "" {
		text, _ := textwidth.Truncate("update failed: "+s.pollError, s.columns)
		return Line{{text, Bold | Red}}
	}
	title, _ = textwidth.Truncate(title, s.columns)
	return Line{{title, Bold}}
}

func (s *Screen) meterLine() (l Line) {
	if m := s.data.Meter; m.All > 0 {
		bars := max(10, min(s.columns/4, 50))
		full := min(bars, (m.Used*bars+m.All-1)/m.All) // Round up, so that any usage is visible.
		l = l.add(s.columns, m.Name+" [", 0)
		l = l.add(s.columns, strings.Repeat("|", full), Green)
		l = l.add(s.columns, strings.Repeat(" ", bars-full)+fmt.Sprintf("] %d of %d", m.Used, m.All), 0)
	}
	for i, fact := range s.data.Facts {
		if i > 0 || len(l) > 0 {
			fact = "   " + fact
		}
		l = l.add(s.columns, Clean(fact), 0)
	}
	return l
}

// tabs renders the table names with their row counts, and puts brackets around the visible table's
// name. If the line is too long, the counts are omitted, starting with the last table.
func (s *Screen) tabs() (l Line) {
	for counted := len(s.views); counted >= 0; counted-- {
		l = nil
		for i, v := range s.views {
			text := fmt.Sprintf("%d %s", i+1, v.sheet.Name)
			if i < counted && v.data.Exact {
				text += " " + compactNumber(v.data.Count)
			} else if i < counted {
				text += " " + compactNumber(max(v.data.Count, len(v.data.All)))
			}
			if i == s.current {
				l = append(l, Span{"[" + text + "]", Bold})
			} else {
				l = append(l, Span{" " + text + " ", 0})
			}
		}
		if l.width() <= s.columns {
			return l
		}
	}
	return s.singleLine(l.String(), 0)
}

// compactNumber formats n in about four characters.
func compactNumber(n int) string {
	switch {
	case n < 10_000:
		return fmt.Sprint(n)
	case n < 1_000_000:
		return fmt.Sprintf("%dk", n/1000)
	}
	return fmt.Sprintf("%.1fM", float64(n)/1e6)
}

// statusLine renders the bottom line: a confirmation prompt, the filter, a message or the key
// bindings.
func (s *Screen) statusLine() Line {
	v := s.view()
	switch {
	case s.unconfirmed != nil:
		return s.singleLine(fmt.Sprintf(s.unconfirmed.Action.Ask, Clean(s.unconfirmed.Row.Name))+" (y/n)   "+Clean(s.unconfirmed.Row.About), Bold|Reverse)
	case s.typing:
		text := v.filter
		for text != "" && textwidth.Of(text) > s.columns-2 { // Keep the end visible, where the user is typing.
			_, n := utf8.DecodeRuneInString(text)
			text = text[n:]
		}
		return Line{{"/" + text, Bold}, {" ", Reverse}}
	case s.message != "" && s.isError:
		return s.singleLine(s.message, Bold|Red)
	case s.message != "":
		return s.singleLine(s.message, Bold)
	}
	var l Line
	if v.filter != "" {
		l = l.add(s.columns, fmt.Sprintf("/%s  %d of %d  Esc: all  ", v.filter, len(v.rows), len(v.data.All)), Bold)
	}
	for _, a := range v.sheet.Actions {
		l = l.add(s.columns, string(a.Key), Bold).add(s.columns, " "+a.Help+"  ", 0)
	}
	for _, k := range [][2]string{{"/", "filter"}, {"s", "sort"}, {"?", "help"}, {"q", "quit"}} {
		if l.width()+len(k[0]+k[1])+1 <= s.columns {
			l = append(l, Span{k[0], Bold}, Span{" " + k[1] + "  ", 0})
		}
	}
	if note := v.data.Note; note != "" {
		l = l.add(s.columns, Clean(note), 0)
	}
	return l
}

func (s *Screen) singleLine(text string, style Style) Line {
	text, _ = textwidth.Truncate(text, s.columns)
	return Line{{text, style}}
}
