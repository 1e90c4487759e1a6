package top

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

func noop(context.Context, Row, io.Writer) error { return nil }

// testScreen returns a Screen with two tables. The first table has one row per name.
func testScreen(names ...string) *Screen {
	columns := []Column{{Title: "ID", Right: true}, {Title: "NOTE", Rare: true}, {Title: "NAME"}}
	s := NewScreen([]Sheet{
		{Name: "tasks", Columns: columns, Empty: "No task.", Actions: []Action{
			{Key: KeyEnter, Help: "output", Page: true, Do: noop},
			{Key: "c", Help: "cancel", Ask: "Cancel %s?", Do: noop},
		}},
		{Name: "workers", Columns: columns, Empty: "No worker.", Actions: []Action{{Key: KeyEnter, Help: "its tasks", To: 0}}},
	})
	s.Resize(50, 10)
	s.Set(testData(names...))
	return s
}

func testData(names ...string) Data {
	d := Data{Title: "top", Meter: Meter{"slots", 1, 4}, Facts: []string{"2 failed"}, Sheets: make([]Rows, 2)}
	for i, name := range names {
		row := Row{ID: name, Name: "task " + name, About: "sleep", Cells: []Cell{{Text: fmt.Sprint(i), Order: float64(i)}, {}, {Text: name}}}
		d.Sheets[0].All = append(d.Sheets[0].All, row)
	}
	d.Sheets[1].All = []Row{{ID: "b", Name: "worker b", Cells: make([]Cell, 3)}}
	return d
}

func press(s *Screen, keys ...Key) (o Order, ordered bool) {
	for _, k := range keys {
		o, ordered = s.Press(k)
	}
	return o, ordered
}

func render(s *Screen) string {
	var b strings.Builder
	for _, l := range s.Lines() {
		b.WriteString(strings.TrimRight(l.String(), " ") + "\n")
	}
	return b.String()
}

func TestScreenRendersTable(t *testing.T) {
	s := testScreen("a", "b\x1b[31m", "漢字")
	want := `top
slots [|||         ] 1 of 4   2 failed
[1 tasks 3] 2 workers 1
 ID↑  NAME
>  0  a
   1  b [31m
   2  漢字


Enter output  c cancel  / filter  s sort  ? help
`
	if got := render(s); got != want {
		t.Errorf("the screen is\n%s\nwant\n%s", got, want)
	}
	for _, size := range [][2]int{{1, 1}, {3, 2}, {20, 5}, {200, 60}} {
		s.Resize(size[0], size[1])
		for _, keys := range [][]Key{nil, {"c"}, {"n", "/", "a"}, {KeyEscape, "?"}, {KeyEscape, KeyEnter}} {
			press(s, keys...)
			lines := s.Lines()
			if len(lines) > size[1] {
				t.Errorf("%d lines in %d rows", len(lines), size[1])
			}
			for _, l := range lines {
				if l.width() > max(size[0], 20) {
					t.Errorf("%q has %d columns in %d", l, l.width(), size[0])
				}
			}
		}
		press(s, KeyEscape)
	}
}

func TestSelectionFollowsRow(t *testing.T) {
	s := testScreen("a", "b", "c")
	press(s, KeyDown)
	s.Set(testData("x", "y", "b", "c"))
	if o, _ := press(s, KeyEnter); o.Row.ID != "b" {
		t.Errorf("selected row = %q, want b", o.Row.ID)
	}
	press(s, KeyEscape)
	s.Set(testData())
	if _, ordered := press(s, KeyEnter); ordered {
		t.Error("an action ran on an empty table")
	}
}

func TestActionNeedsConfirmation(t *testing.T) {
	s := testScreen("a", "b")
	if _, ordered := press(s, "c"); ordered {
		t.Fatal("the action ran without confirmation")
	}
	if got := render(s); !strings.Contains(got, "Cancel task a? (y/n)   sleep") {
		t.Errorf("no prompt in\n%s", got)
	}
	s.Set(testData("new", "a")) // The prompt must keep referring to row "a".
	if o, ordered := press(s, "y"); !ordered || o.Row.ID != "a" || o.Action.Key != "c" {
		t.Errorf("confirming returned %+v, %t, want action c on row a", o, ordered)
	}
	for _, no := range []Key{"n", KeyEnter, KeyEscape, "c"} {
		if _, ordered := press(s, "c", no); ordered {
			t.Errorf("%s was accepted as a confirmation", no)
		}
	}
}

func TestFilter(t *testing.T) {
	s := testScreen("alpha one", "beta two", "alpha two")
	count := func(want int) {
		t.Helper()
		if got := len(s.view().rows); got != want {
			t.Errorf("%d rows match %q, want %d", got, s.view().filter, want)
		}
	}
	press(s, "/", "A", "l", "p")
	count(2)
	press(s, " ", "q", KeyBackspace, "t", "w", "o", KeyEnter)
	count(1)
	press(s, "/", KeyClear, "x", KeyEscape) // Esc restores the previous filter.
	count(1)
	press(s, KeyEscape)
	count(3)
	press(s, "2", KeyEnter) // Jump to the tasks of worker "b".
	count(1)
}

func TestSort(t *testing.T) {
	s := testScreen("b", "c", "a")
	for _, tt := range []struct {
		key  Key
		want string
		// The keys sort by name ascending, name descending, ID descending and ID ascending.
	}{{"s", "a"}, {"S", "c"}, {"s", "a"}, {"S", "b"}} {
		press(s, tt.key)
		if got := s.view().rows[0].ID; got != tt.want {
			t.Errorf("after %s, the first row is %s, want %s", tt.key, got, tt.want)
		}
	}
}

func TestPagerFollowsOutput(t *testing.T) {
	s := testScreen("a")
	s.Resize(80, 10)
	press(s, KeyEnter)
	last := func() string { lines := s.Lines(); return lines[len(lines)-2].String() }
	for i := range maxPagerLines + 100 {
		s.Write(fmt.Appendf(nil, "line %d\n", i), false)
	}
	s.Write([]byte("open"), false)
	if last() != "open" {
		t.Errorf("the last line is %q", last())
	}
	press(s, KeyPageUp)
	seen := last()
	s.Write([]byte("ed\nmore\n"), false)
	if last() != seen {
		t.Errorf("%q has moved to %q", seen, last())
	}
	press(s, KeyEnd)
	s.Write([]byte("end\n"), false)
	s.End("(end)")
	if got := render(s); last() != "end" || !strings.Contains(got, "(end) (older lines") {
		t.Errorf("the page is\n%s", got)
	}
	if press(s, "q"); s.Reading() || s.Done() {
		t.Error("q must close the pager without quitting")
	}
	if press(s, KeyEnter, KeyQuit); !s.Done() {
		t.Error("Ctrl-C must quit from the pager")
	}
}

func TestPollErrorIsShown(t *testing.T) {
	s := testScreen("a")
	s.Fail(errors.New("no server"))
	if got := render(s); !strings.HasPrefix(got, "update failed: no server\n") || !strings.Contains(got, "  0  a") {
		t.Errorf("the screen is\n%s", got)
	}
	if s.Set(testData("a")); strings.Contains(render(s), "update failed") {
		t.Error("the error is still shown after a successful update")
	}
}
