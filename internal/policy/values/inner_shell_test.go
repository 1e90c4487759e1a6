package values

import (
	"slices"
	"testing"
)

func TestValuesThatASecondShellInterprets(t *testing.T) {
	tests := []struct {
		code, value string // of the second column
		want        bool
	}{
		{"wc {}", "a.txt", false},
		{"wc {}", "a#1~", false},
		{"wc {}", "a b", true},
		{"wc {file/}", "a;b", true},
		{"wc {2}", "*", true},
		{"wc {id} {#}", "a b", false},
		{`wc "{}"`, "it's a b", false},
		{`wc "{}"`, "$a", true},
		{`wc '{}'`, `$a "b"`, false},
		{`wc '{}'`, "it's", true},
		{`echo "a" \" {}`, "a b", true},
		{"{}", "echo a; echo b", false},
	}
	for _, tt := range tests {
		found := InnerPlaceholders([]string{"bash", "-ec", tt.code}, []string{"id", "file"})
		if got := slices.ContainsFunc(found, func(p InnerPlaceholder) bool { return p.Interprets(1, tt.value) }); got != tt.want {
			t.Errorf("%s interprets %q: %v, want %v", tt.code, tt.value, got, tt.want)
		}
	}
	if found := InnerPlaceholders([]string{"sh", "-c", `wc "$1"`, "sh", "in/{}"}, []string{""}); len(found) > 0 {
		t.Errorf("an argument counts as code: %v", found)
	}
}
