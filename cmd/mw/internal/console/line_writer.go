package console

import (
	"bytes"
	"io"
	"os"

	"golang.org/x/term"
)

const (
	maxWhole = 4096      // bytes that reach a pipe in one piece: PIPE_BUF of Linux
	maxHeld  = 256 << 10 // bytes of a line without an end that are held back
)

// A LineWriter writes whole lines, so that several programs can write into one pipe or
// file without breaking each other's lines. Flush writes a last line that has no end.
type LineWriter struct {
	W    io.Writer
	held []byte // the beginning of a line
}

// WithLineWriters calls write with writers to stdout and stderr that write whole lines,
// except to a terminal: there a person wants to see the beginning of one.
func WithLineWriters(stdout, stderr io.Writer, write func(stdout, stderr io.Writer) error) error {
	var all []*LineWriter
	lines := func(w io.Writer, f *os.File) io.Writer {
		if term.IsTerminal(int(f.Fd())) {
			return w
		}
		l := &LineWriter{W: w}
		all = append(all, l)
		return l
	}
	err := write(lines(stdout, os.Stdout), lines(stderr, os.Stderr))
	for _, l := range all {
		if flushed := l.Flush(); err == nil {
			err = flushed
		}
	}
	return err
}

func (l *LineWriter) Write(p []byte) (int, error) {
	n := len(p)
	if len(l.held) > 0 {
		end := bytes.IndexByte(p, '\n') + 1
		if end == 0 {
			return n, l.hold(p)
		}
		l.held = append(l.held, p[:end]...)
		if err := l.Flush(); err != nil {
			return 0, err
		}
		p = p[end:]
	}
	for {
		end := bytes.LastIndexByte(p[:min(len(p), maxWhole)], '\n') + 1
		if end == 0 { // a long line, or the beginning of one
			end = bytes.IndexByte(p, '\n') + 1
		}
		if end == 0 {
			return n, l.hold(p)
		}
		if _, err := l.W.Write(p[:end]); err != nil {
			return 0, err
		}
		p = p[end:]
	}
}

// hold keeps the beginning of a line until its end comes, or it is too long.
func (l *LineWriter) hold(p []byte) error {
	l.held = append(l.held, p...)
	if len(l.held) < maxHeld {
		return nil
	}
	return l.Flush()
}

// Flush writes what is held back.
func (l *LineWriter) Flush() error {
	if len(l.held) == 0 {
		return nil
	}
	_, err := l.W.Write(l.held)
	l.held = l.held[:0]
	return err
}
