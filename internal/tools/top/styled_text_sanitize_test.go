package top

import (
	"slices"
	"testing"

	"github.com/mwqueue/mw/internal/syntax/textwidth"
)

func TestOutputNeutralizesControlSequences(t *testing.T) {
	tests := []struct{ line, want string }{
		{"plain", "plain"},
		{"a\tb\t\tc", "a       b               c"},
		{"漢\tb", "漢      b"},
		{"\x1b[1;32mok\x1b[0m done\x1b[K", "ok done"},
		{"10%\r50%\r100%\r", "100%"},
		{"\x1b]0;title\x07", "^[]0;title^G"},
		{"\x1b[2J\x1b[H\x1b[?1049h", "^[[2J^[[H^[[?1049h"},
		{"a\x00b\x7f", "a^@b^?"},
		{"right\u202eleft \u0085", "right left  "},
		{"👩‍💻 é", "👩‍💻 é"},
		{"bad \xff utf", "bad \ufffd utf"},
		{"\x1b[", "^[["},
	}
	for _, tt := range tests {
		if got := Output(tt.line); got != tt.want {
			t.Errorf("Output(%q) = %q, want %q", tt.line, got, tt.want)
		}
	}
}

func TestFit(t *testing.T) {
	tests := []struct {
		text  string
		n     int
		right bool
		want  string
	}{
		{"abc", 5, false, "abc  "},
		{"abc", 5, true, "  abc"},
		{"abcdef", 5, false, "abcd…"},
		{"漢字漢字", 6, false, "漢字… "},
		{"漢字漢", 6, false, "漢字漢"},
		{"👩‍💻👩‍💻👩‍💻", 5, false, "👩‍💻👩‍💻…"},
		{"e\u0301e\u0301e\u0301", 2, false, "e\u0301…"},
		{"abc", 0, false, ""},
	}
	for _, tt := range tests {
		got := fit(tt.text, tt.n, tt.right)
		if got != tt.want || textwidth.Of(got) != tt.n {
			t.Errorf("fit(%q, %d) = %q of %d columns, want %q", tt.text, tt.n, got, textwidth.Of(got), tt.want)
		}
	}
}

func TestWideLinesAreWrapped(t *testing.T) {
	for _, tt := range []struct {
		text string
		want []string
	}{
		{"", []string{""}},
		{"abcd", []string{"abcd"}},
		{"abcdefghi", []string{"abcd", "efgh", "i"}},
		{"a漢字漢", []string{"a漢", "字漢"}},
	} {
		if got := wrap(tt.text, 4); !slices.Equal(got, tt.want) {
			t.Errorf("wrap(%q) = %q, want %q", tt.text, got, tt.want)
		}
	}
	if got := wrap("漢字", 1); !slices.Equal(got, []string{"漢", "字"}) {
		t.Errorf("wrap to less than one character = %q, want one character per line", got)
	}
}
