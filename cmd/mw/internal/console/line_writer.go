package console

import (
	"bytes"
	"cmp"
	"io"
	"os"

	"golang.org/x/term"
)

const (
	maxAtomicWrite = 4096      // largest atomic pipe write: PIPE_BUF on Linux
	maxHeld        = 256 << 10 // limit for buffering an incomplete line, in bytes
)

// A LineWriter writes only complete lines, so that several processes can share a pipe or file
// without splitting each other's lines. Call Flush to write a final line that has no newline.
type LineWriter struct {
	W    io.Writer
	held []byte // buffered incomplete line
}

// WithLineWriters calls the write function with line-buffered wrappers of stdout and stderr, and
// flushes them afterwards. Terminals are not buffered, so that partial lines appear immediately.
func WithLineWriters(stdout, stderr io.Writer, write func(stdout, stderr io.Writer) error) error {
	return withLineWriters(stdout, stderr, os.Stderr, write)
}

// WithMergedLineWriters is like [WithLineWriters], for two writers that both lead to os.Stdout.
func WithMergedLineWriters(stdout, stderr io.Writer, write func(stdout, stderr io.Writer) error) error {
	return withLineWriters(stdout, stderr, os.Stdout, write)
}

// withLineWriters implements [WithLineWriters]. stderrFile is the file to which stderr leads.
func withLineWriters(stdout, stderr io.Writer, stderrFile *os.File, write func(stdout, stderr io.Writer) error) error {
	var all []*LineWriter
	lines := func(w io.Writer, f *os.File) io.Writer {
		if term.IsTerminal(int(f.Fd())) {
			return w
		}
		l := &LineWriter{W: w}
		all = append(all, l)
		return l
	}
	err := write(lines(stdout, os.Stdout), lines(stderr, stderrFile))
	for _, l := range all {
		err = cmp.Or(err, l.Flush())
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
		end := bytes.LastIndexByte(p[:min(len(p), maxAtomicWrite)], '\n') + 1
		if end == 0 { // The first line is incomplete or exceeds maxAtomicWrite.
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

// hold buffers part of an incomplete line, and flushes the buffer if it reaches maxHeld.
func (l *LineWriter) hold(p []byte) error {
	l.held = append(l.held, p...)
	if len(l.held) < maxHeld {
		return nil
	}
	return l.Flush()
}

// Flush writes any buffered data.
func (l *LineWriter) Flush() error {
	if len(l.held) == 0 {
		return nil
	}
	_, err := l.W.Write(l.held)
	l.held = l.held[:0]
	return err
}
