package values

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// A lineReader reads a text file line by line, detecting its encoding and line endings.
type lineReader struct {
	name string
	r    *bufio.Reader
	line int   // one-based number of the current line
	err  error // set if the file's format is not supported
	part []byte
}

func newLineReader(name string, r io.Reader) *lineReader {
	t := &lineReader{name: displayName(name), r: bufio.NewReaderSize(r, 64<<10)}
	head, _ := t.r.Peek(4)
	switch {
	case bytes.HasPrefix(head, []byte("\xef\xbb\xbf")):
		_, _ = t.r.Discard(3)
	case bytes.HasPrefix(head, []byte("\xff\xfe\x00\x00")), bytes.HasPrefix(head, []byte("\x00\x00\xfe\xff")):
		t.err = fmt.Errorf("%s is UTF-32: save it as UTF-8", t.name)
	case bytes.HasPrefix(head, []byte("\xff\xfe")), t.isUTF16WithoutBOM(0, "\n\x00"):
		t.decode(unicode.LittleEndian)
	case bytes.HasPrefix(head, []byte("\xfe\xff")), t.isUTF16WithoutBOM(1, "\x00\n"):
		t.decode(unicode.BigEndian)
	case bytes.HasPrefix(head, []byte("PK\x03\x04")):
		t.err = fmt.Errorf("%s is a workbook or a zip archive, not text: save it as CSV", t.name)
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		t.err = fmt.Errorf("%s is compressed: unpack it with gunzip", t.name)
	}
	return t
}

// displayName returns a file's name for error messages.
func displayName(file string) string {
	if file == "-" {
		return "stdin"
	}
	return file
}

// isUTF16WithoutBOM reports whether the input looks like UTF-16 without a byte-order mark. Each of
// the first two characters must consist of a non-zero byte at the given offset (0 or 1) and a zero
// byte. Short NUL-terminated values look the same, so the input must also contain the encoded line
// ending lineEnd.
func (t *lineReader) isUTF16WithoutBOM(offset int, lineEnd string) bool {
	head, _ := t.r.Peek(t.r.Buffered())
	return len(head) >= 4 && head[offset] != 0 && head[1-offset] == 0 && head[offset+2] != 0 && head[3-offset] == 0 && bytes.Contains(head, []byte(lineEnd))
}

func (t *lineReader) decode(order unicode.Endianness) {
	t.r = bufio.NewReaderSize(unicode.UTF16(order, unicode.UseBOM).NewDecoder().Reader(t.r), 64<<10)
}

// next returns the next line without its line ending, or io.EOF.
func (t *lineReader) next() (string, error) {
	if t.err != nil {
		return "", t.err
	}
	t.line++
	t.part = t.part[:0]
	for {
		if _, err := t.r.Peek(1); err == io.EOF && len(t.part) > 0 {
			break
		} else if err == io.EOF {
			return "", io.EOF
		} else if err != nil {
			return "", fmt.Errorf("read %s: %w", t.name, err)
		}
		chunk, _ := t.r.Peek(t.r.Buffered())
		end := bytes.IndexAny(chunk, "\r\n")
		if end < 0 {
			t.part = append(t.part, chunk...)
			_, _ = t.r.Discard(len(chunk))
			if len(t.part) > MaxRow {
				return "", t.errorf("is longer than %d bytes, the limit for one element", MaxRow)
			}
			continue
		}
		t.part = append(t.part, chunk[:end]...)
		cr := chunk[end] == '\r'
		_, _ = t.r.Discard(end + 1)
		if cr { // peek only after CR, because Peek may block
			if after, _ := t.r.Peek(1); len(after) == 1 && after[0] == '\n' {
				_, _ = t.r.Discard(1)
			}
		}
		break
	}
	return t.validate(string(t.part))
}

// validate rejects a line that is too long or is not valid text.
func (t *lineReader) validate(line string) (string, error) {
	switch {
	case len(line) > MaxRow:
		return "", t.errorf("is longer than %d bytes, the limit for one element", MaxRow)
	case strings.IndexByte(line, 0) >= 0:
		return "", t.errorf("has a NUL byte, so it is not text: to read the output of find -print0, use -0")
	case !utf8.ValidString(line):
		b := firstInvalidByte(line)
		return "", t.errorf("is not UTF-8: its byte 0x%X would be %q in Windows-1252. Save the file as UTF-8, or use iconv -f WINDOWS-1252 -t UTF-8",
			b, charmap.Windows1252.DecodeByte(b))
	}
	return line, nil
}

// firstInvalidByte returns the first byte of s that is not valid UTF-8.
func firstInvalidByte(s string) byte {
	for i, r := range s {
		if r == utf8.RuneError && !strings.HasPrefix(s[i:], "\uFFFD") {
			return s[i]
		}
	}
	return 0
}

// errorf returns an error that starts with the file name and the current line number.
func (t *lineReader) errorf(format string, args ...any) error {
	return t.errorAt(t.line, format, args...)
}

func (t *lineReader) errorAt(line int, format string, args ...any) error {
	return fmt.Errorf("%s line %d %w", t.name, line, fmt.Errorf(format, args...))
}

func (t *lineReader) blank() error { return &blankLineError{fmt.Sprintf("%s line %d", t.name, t.line)} }

// readLines returns a one-column table for a file with one value per line.
func readLines(in Input) *Table {
	t := &Table{Columns: []string{""}, name: displayName(in.File), count: -1, once: true}
	if in.Null {
		t.start = func() rowIter { return nulTerminatedRows(t.name, in.Text) }
		return t
	}
	file, blank, row := newLineReader(in.File, in.Text), 0, make([]string, 1)
	t.blank = func() int { return blank }
	t.start = func() rowIter {
		return func() (_ []string, err error) {
			if row[0], err = file.next(); err != nil {
				return nil, err
			}
			if strings.TrimSpace(row[0]) == "" {
				blank++
				return nil, file.blank()
			}
			return row, nil
		}
	}
	return t
}

// nulTerminatedRows reads NUL-terminated values, as written by find -print0.
func nulTerminatedRows(name string, r io.Reader) rowIter {
	lines, n := bufio.NewScanner(r), 0
	lines.Buffer(nil, MaxRow+1)
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		if i := bytes.IndexByte(data, 0); i >= 0 {
			return i + 1, data[:i], nil
		}
		if atEOF && len(data) > 0 {
			return len(data), data, nil
		}
		return 0, nil, nil
	})
	row := make([]string, 1)
	return func() ([]string, error) {
		if !lines.Scan() {
			switch err := lines.Err(); {
			case errors.Is(err, bufio.ErrTooLong):
				return nil, fmt.Errorf("%s: value %d is longer than %d bytes: check that the values are separated by NUL bytes", name, n+1, MaxRow)
			case err != nil:
				return nil, fmt.Errorf("read %s: %w", name, err)
			}
			return nil, io.EOF
		}
		n++
		if row[0] = lines.Text(); row[0] != "" {
			if err := checkText(row[0]); err != nil {
				return nil, fmt.Errorf("%s: value %d, %.60q, %w", name, n, row[0], err)
			}
		}
		return row, nil
	}
}
