package values

import (
	"encoding/binary"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestLineEncodingsAreEquivalent(t *testing.T) {
	const lines = "in/a b.png\n\"x\",1\n ü\n"
	want := [][]string{{"in/a b.png"}, {`"x",1`}, {" ü"}}
	for name, text := range map[string]string{
		"as they are": lines, "byte-order mark": "\ufeff" + lines, "CRLF": strings.ReplaceAll(lines, "\n", "\r\n"), "CR": strings.ReplaceAll(lines, "\n", "\r"),
		"no line end at the end": strings.TrimSuffix(lines, "\n"), "empty lines": "\n" + strings.ReplaceAll(lines, "\n", "\n \n"),
		"UTF-16": utf16Text("\ufeff"+lines, binary.LittleEndian),
	} {
		got, err := collectRows(Combine([]Input{{File: "names.txt", Text: strings.NewReader(text)}}))
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%s: %v\n%s", name, err, diff)
		}
	}
	got, err := collectRows(Combine([]Input{{File: "-", Null: true, Text: strings.NewReader("a\nb\x00 \r\x00\xef\xbb\xbfc")}}))
	if diff := cmp.Diff([][]string{{"a\nb"}, {" \r"}, {"\ufeffc"}}, got); diff != "" || err != nil {
		t.Errorf("ended by NUL: %v\n%s", err, diff)
	}
}

func TestBlankLinesAreCounted(t *testing.T) {
	table, err := Combine([]Input{{Values: []string{"x", "y"}}, {File: "f", Text: strings.NewReader("a\n\n\nb\n")}})
	if err != nil {
		t.Fatal(err)
	}
	if rows, err := collectRows(table, nil); len(rows) != 4 || err != nil || table.Blank() != 2 {
		t.Errorf("%d rows, %d blank lines, %v; want 4 and 2", len(rows), table.Blank(), err)
	}
}

func TestInvalidInputsAreRejected(t *testing.T) {
	file := func(text string) io.Reader { return strings.NewReader(text) }
	tests := []struct {
		name   string
		inputs []Input
		want   string
	}{
		{name: "paired values", inputs: []Input{{Values: []string{"a", "b", "c"}}, {Values: []string{"1"}, Step: true}}, want: ":::+ has 1 values, but ::: before it has 3"},
		{name: "a file too short", inputs: []Input{{Values: []string{"a", "b", "c"}}, {File: "f", Text: file("1\n2\n"), Step: true}}, want: "f has fewer values than ::: before it"},
		{name: "a file too long", inputs: []Input{{File: "f", Text: file("1\n2\n")}, {File: "g", Text: file("1\n2\n3"), Step: true}}, want: "g has more values than f before it"},
		{name: "a blank line in paired files", inputs: []Input{{File: "f", Text: file("1\n\n3\n")}, {File: "g", Text: file("1\n3\n"), Step: true}}, want: "f line 2 is empty, but paired files must match line by line"},
		{name: "not UTF-8", inputs: []Input{{Values: []string{"M\xfcller"}}}, want: `"M\xfcller" is not UTF-8: rename`},
		{name: "stdin twice", inputs: []Input{{File: "-", Text: file("")}, {File: "-", Text: file("")}}, want: "stdin can be read only once"},
		{name: "not opened", inputs: []Input{{File: "f"}}, want: "f was not opened"},
		{name: "binary", inputs: []Input{{File: "f", Text: file("a\nb\x00c\n")}}, want: "f line 2 has a NUL byte, so it is not text: to read the output of find -print0, use -0"},
		{name: "short NUL-terminated names", inputs: []Input{{File: "f", Text: file("1\x002\x003\x00")}}, want: "f line 1 has a NUL byte"},
		{name: "ended by lines, not by NUL", inputs: []Input{{File: "f", Null: true, Text: file(strings.Repeat("a\n", MaxRow))}}, want: "f: value 1 is longer than 65536 bytes: check that the values are separated by NUL bytes"},
		{name: "row too large", inputs: []Input{{Values: []string{strings.Repeat("a", MaxRow)}}, {Values: []string{"b"}}}, want: "element 1 would have 65537 bytes of values"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if _, err := collectRows(Combine(tt.inputs)); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("error %v, want %q", err, tt.want)
			}
		})
	}
	for args, want := range map[string]string{"gzip :::+ a": "begin with :::", "gzip ::::": ":::: must be followed by a file name", "gzip :::: ::: a": ":::: must be followed"} {
		if _, _, err := SplitArgs(strings.Fields(args)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", args, err, want)
		}
	}
}

// interactiveReader returns one line per Read, like a terminal. It fails the test if a line is
// requested before the previous rows have been consumed.
type interactiveReader struct {
	t     *testing.T
	lines []string
	seen  *int
}

func (s *interactiveReader) Read(p []byte) (int, error) {
	if len(s.lines) == 0 {
		return 0, io.EOF
	}
	if *s.seen < 3-len(s.lines) {
		s.t.Errorf("line %d was asked for after %d rows", 4-len(s.lines), *s.seen)
	}
	n := copy(p, s.lines[0])
	s.lines = s.lines[1:]
	return n, nil
}

func TestRowsDoNotWaitForTheNextLine(t *testing.T) {
	seen := 0
	table, err := Combine([]Input{{File: "-", Text: &interactiveReader{t, []string{"first\n", "second\n", "third\n"}, &seen}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, err := range table.Rows() {
		if seen++; err != nil {
			t.Error(err)
		}
	}
	if seen != 3 {
		t.Errorf("%d rows, want 3", seen)
	}
}
