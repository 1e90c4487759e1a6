package submitcmd

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
)

func TestLineReader(t *testing.T) {
	long := strings.Repeat("x", maxLine)
	for _, tt := range []struct {
		name, text string
		want       []string
		err        string
	}{
		{name: "nothing"},
		{name: "no final newline", text: "a\nb", want: []string{"a", "b"}},
		{name: "blank lines", text: "\n  \na\n\t\n\nb\n\n", want: []string{"a", "b"}},
		{name: "Windows", text: "\xef\xbb\xbfa b\r\n\r\nc\r\n", want: []string{"a b", "c"}},
		{name: "spaces and invalid UTF-8 are kept", text: " a \n\xfe\n", want: []string{" a ", "\xfe"}},
		{name: "maximum length", text: long + "\r\nb", want: []string{long, "b"}},
		{name: "too long", text: "a\n" + long + "x\nb\n", want: []string{"a"}, err: "line 2 of stdin is longer than 128 KiB; put the command in a script"},
		{name: "NUL", text: "a\n\nb\x00c\x00", want: []string{"a"}, err: "line 3 of stdin contains a NUL byte; separate commands with newlines"},
	} {
		r := lineReader{r: bufio.NewReader(strings.NewReader(tt.text))}
		var got []string
		var err error
		for err == nil {
			var batch []string
			batch, err = r.next()
			got = append(got, batch...)
		}
		if errors.Is(err, io.EOF) {
			err = errors.New("")
		}
		if !slices.Equal(got, tt.want) || err.Error() != tt.err {
			t.Errorf("%s: lines %.80q, error %q; want %.80q, %q", tt.name, got, err, tt.want, tt.err)
		}
	}
}

func TestBufferedLinesAreBatched(t *testing.T) {
	from, to := io.Pipe()
	r := lineReader{r: bufio.NewReaderSize(from, readAhead)}
	for _, tt := range []struct{ written, read int }{{1, 1}, {3, 3}, {maxBatchLines + 5, maxBatchLines}} {
		go fmt.Fprint(to, strings.Repeat("true\n", tt.written))
		if lines, err := r.next(); len(lines) != tt.read || err != nil {
			t.Errorf("wrote %d lines, read %d, want %d: %v", tt.written, len(lines), tt.read, err)
		}
	}
}
