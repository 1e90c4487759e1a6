package cmdline

import "testing"

func TestAfterDoubleDash(t *testing.T) {
	tests := []struct {
		argv []string
		args int
		want bool
	}{
		{argv: []string{"mw", "submit", "true"}, args: 1, want: false},
		{argv: []string{"mw", "submit", "--", "true"}, args: 1, want: true},
		{argv: []string{"mw", "submit", "-d", "--", "true", "--", "x"}, args: 3, want: true},
		{argv: []string{"mw", "submit", "true", "--", "x"}, args: 3, want: false},
		{argv: []string{"true"}, args: 1, want: false},
	}
	for _, tt := range tests {
		if got := AfterDoubleDash(tt.argv, tt.argv[len(tt.argv)-tt.args:]); got != tt.want {
			t.Errorf("dashes(%q) = %v, want %v", tt.argv, got, tt.want)
		}
	}
}
