package taskcmd

import (
	"context"
	"io"
	"strings"
	"testing"
)

func TestConfirmManyTasks(t *testing.T) {
	sel := selector{prompt: "Cancel them"}
	tests := []struct {
		name   string
		n      int
		person io.Reader
		goesOn bool
	}{
		{name: "a hundred", n: 100, person: strings.NewReader("n\n"), goesOn: true},
		{name: "yes", n: 101, person: strings.NewReader("Yes\n"), goesOn: true},
		{name: "no", n: 101, person: strings.NewReader("n\n")},
		{name: "empty line", n: 101, person: strings.NewReader("\n")},
		{name: "end of input", n: 101, person: strings.NewReader("")},
		{name: "not interactive, or --yes", n: 101, goesOn: true},
	}
	for _, tt := range tests {
		if err := sel.confirm(t.Context(), tt.n, tt.person); (err == nil) != tt.goesOn {
			t.Errorf("%s: confirm = %v, want confirmed: %v", tt.name, err, tt.goesOn)
		}
	}
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	silent, w := io.Pipe()
	defer w.Close()
	if err := sel.confirm(interrupted, 101, silent); err == nil {
		t.Error("confirm succeeded after Ctrl-C")
	}
}
