package top

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/gdamore/tcell/v2"
	"github.com/mwqueue/mw/internal/syntax/textwidth"
	"golang.org/x/term"
)

// ErrNoTerminal is returned if there is no terminal, or if the terminal cannot position its cursor.
var ErrNoTerminal = errors.New("top: a full-screen terminal is required")

// A terminal wraps the program's controlling terminal.
type terminal struct {
	s      tcell.Screen
	events chan event // Never closed.
	quit   chan struct{}
}

// An event is a key press, a resize, or a request to suspend the program (Ctrl-Z).
type event struct {
	key     Key
	resized bool
	suspend bool
}

// CheckTerminal returns an error that wraps [ErrNoTerminal] if the terminal is unsuitable for
// [Run].
func CheckTerminal() error {
	switch kind := os.Getenv("TERM"); {
	case !term.IsTerminal(int(os.Stdin.Fd())) || !term.IsTerminal(int(os.Stdout.Fd())):
		return fmt.Errorf("%w: stdin and stdout must be a terminal", ErrNoTerminal)
	case kind == "" || kind == "dumb":
		return fmt.Errorf("%w: TERM is %q, which cannot move the cursor", ErrNoTerminal, kind)
	}
	return nil
}

func openTerminal() (*terminal, error) {
	if err := CheckTerminal(); err != nil {
		return nil, err
	}
	s, err := tcell.NewScreen()
	if err == nil {
		err = s.Init()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: TERM is %.40q: %w", ErrNoTerminal, os.Getenv("TERM"), err)
	}
	t := &terminal{s: s, events: make(chan event), quit: make(chan struct{})}
	go t.listen() // Ends when the terminal is closed.
	return t, nil
}

func (t *terminal) listen() {
	for {
		var e event
		switch got := t.s.PollEvent().(type) {
		case nil:
			return
		case *tcell.EventResize:
			e.resized = true
		case *tcell.EventKey:
			switch got.Key() {
			case tcell.KeyCtrlL:
				t.s.Sync() // Repaint, in case another program has written to the terminal.
				continue
			case tcell.KeyCtrlZ:
				e.suspend = true
			case tcell.KeyRune:
				e.key = Key(got.Rune())
			default:
				e.key = keys[got.Key()]
			}
		default:
			continue
		}
		select {
		case t.events <- e:
		case <-t.quit:
			return
		}
	}
}

var keys = map[tcell.Key]Key{
	tcell.KeyUp: KeyUp, tcell.KeyDown: KeyDown, tcell.KeyLeft: KeyLeft, tcell.KeyRight: KeyRight,
	tcell.KeyPgUp: KeyPageUp, tcell.KeyPgDn: KeyPageDown, tcell.KeyHome: KeyHome, tcell.KeyEnd: KeyEnd,
	tcell.KeyEnter: KeyEnter, tcell.KeyEscape: KeyEscape, tcell.KeyTab: KeyTab, tcell.KeyBacktab: KeyBackTab,
	tcell.KeyBackspace: KeyBackspace, tcell.KeyBackspace2: KeyBackspace, tcell.KeyCtrlU: KeyClear, tcell.KeyCtrlC: KeyQuit,
}

func (t *terminal) size() (columns, rows int) { return t.s.Size() }

// draw displays the lines. It sends only the changes to the terminal.
func (t *terminal) draw(lines []Line) {
	t.s.Clear()
	for y, line := range lines {
		x := 0
		for _, span := range line {
			t.s.PutStrStyled(x, y, span.Text, t.tcellStyle(span.Style))
			x += textwidth.Of(span.Text)
		}
	}
	t.s.Show()
}

// tcellStyle converts a Style. It uses colors that are readable on light and dark backgrounds, and
// no colors on a monochrome terminal.
func (t *terminal) tcellStyle(s Style) tcell.Style {
	style := tcell.StyleDefault.Bold(s&Bold != 0).Reverse(s&Reverse != 0).Underline(s&Underline != 0)
	switch {
	// The terminal is monochrome, or NO_COLOR is set. Set no color, because tcell would render it
	// as reverse video.
	case t.s.Colors() == 0:
	case s&Red != 0:
		style = style.Foreground(tcell.ColorMaroon)
	case s&Green != 0:
		style = style.Foreground(tcell.ColorGreen)
	}
	return style
}

// suspendDelay is the longest expected delay between sending SIGTSTP and being stopped.
const suspendDelay = 200 * time.Millisecond

// suspend restores the terminal and stops the program until the shell resumes it.
func (t *terminal) suspend() {
	if t.s.Suspend() != nil {
		return
	}
	continued := make(chan os.Signal, 1)
	signal.Notify(continued, syscall.SIGCONT)
	defer signal.Stop(continued)
	_ = syscall.Kill(0, syscall.SIGTSTP)
	select { // The signal is delivered asynchronously.
	case <-continued:
	case <-time.After(suspendDelay): // The kernel ignores SIGTSTP if no shell can resume the program.
	}
	_ = t.s.Resume()
}

func (t *terminal) close() {
	close(t.quit)
	t.s.Fini()
}
