package console

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// Notef tells the user something beside the answer, in one plain line.
func Notef(format string, args ...any) {
	fmt.Fprintln(AboveStatusLine(os.Stderr), "mw:", Sanitize(fmt.Sprintf(format, args...)))
}

// barPause is how long a bar stays as it is at least.
const barPause = 500 * time.Millisecond

// ShowProgress shows on a terminal how far tasks are, below all that is written with [AboveStatusLine] and [Notef], until the
// caller calls hide. read says how far, and is called twice a second, less often if it takes long. Where
// there is no terminal, it is not called at all.
func ShowProgress(ctx context.Context, read func(context.Context) (Progress, error)) (hide func()) {
	if !CanShowProgress() {
		return func() {}
	}
	ctx, stop := context.WithCancel(ctx)
	var reading sync.WaitGroup
	reading.Go(func() { // ends with ctx
		var p pace
		for first, pause := true, time.Duration(0); interrupt.Sleep(ctx, pause); first = false {
			began := time.Now()
			t, err := read(ctx)
			if now := time.Now(); err == nil {
				p.see(now, t.Ended())
				if !first { // what takes no time needs no bar
					StatusLine.Set(barText(t, p.perSecond(now), StatusLineWidth()))
				}
			}
			pause = max(barPause, 20*time.Since(began))
		}
	})
	return func() {
		stop()
		reading.Wait()
		StatusLine.Set("")
	}
}

// CanShowProgress reports whether a bar disturbs nobody: stderr is a terminal that can remove it, and what we print is
// for that, too, or for a file. The reader of a pipe may write to the same terminal.
func CanShowProgress() bool {
	if kind := os.Getenv("TERM"); kind == "" || kind == "dumb" || !term.IsTerminal(int(os.Stderr.Fd())) {
		return false
	}
	info, err := os.Stdout.Stat()
	return err == nil && info.Mode()&(os.ModeNamedPipe|os.ModeSocket) == 0
}

// StatusLineWidth returns how many columns a bar may take, 0 while another program has the terminal.
func StatusLineWidth() int {
	group, err := unix.IoctlGetInt(int(os.Stderr.Fd()), unix.TIOCGPGRP)
	if err == nil && group != unix.Getpgrp() {
		return 0
	}
	return Width(os.Stderr) - 1 // in the last column some terminals begin a new line
}

// StatusLine is the last line of the terminal. A program has one terminal, so there is one.
var StatusLine = bottomLine{to: os.Stderr}

// A bottomLine stays below everything else that is written.
type bottomLine struct {
	to io.Writer

	mu     sync.Mutex // protects the fields below, and is held while something is written above
	text   string
	shown  bool
	inLine bool // what was written above has not ended its line
}

// Set shows another text; "" removes the line.
func (b *bottomLine) Set(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if text == b.text {
		return
	}
	b.text = text
	b.clear()
	b.draw()
}

const clearLine = "\r\x1b[K"

func (b *bottomLine) clear() {
	if b.shown {
		_, _ = io.WriteString(b.to, clearLine) // nobody misses a bar
		b.shown = false
	}
}

func (b *bottomLine) draw() {
	if b.text != "" && !b.inLine {
		_, _ = io.WriteString(b.to, b.text)
		b.shown = true
	}
}

// AboveStatusLine returns w, or if that is a terminal a writer to it that leaves the bar below all that it writes.
func AboveStatusLine(w io.Writer) io.Writer {
	if Width(w) == 0 {
		return w
	}
	return &aboveLine{w, &StatusLine}
}

type aboveLine struct {
	w     io.Writer
	below *bottomLine
}

func (a *aboveLine) Write(p []byte) (int, error) {
	a.below.mu.Lock()
	defer a.below.mu.Unlock()
	a.below.clear()
	n, err := a.w.Write(p)
	if n > 0 {
		a.below.inLine = p[n-1] != '\n'
	}
	a.below.draw()
	return n, err
}
