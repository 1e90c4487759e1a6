package view

import (
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/task"
)

func TestCommandLinesAreShownOnOneLine(t *testing.T) {
	tests := []struct {
		spec task.Spec
		want string
	}{
		{spec: task.Spec{Shell: "echo\thi\necho ho"}, want: "echo hi echo ho"},
		{spec: task.Spec{Argv: []string{"a", "b c"}, Name: "n"}, want: "n: a b c"},
		{spec: task.Spec{Control: "cancel", Task: "task-0000000042"}, want: "(cancel task-0000000042)"},
		{spec: task.Spec{Handler: "resize"}, want: "(handler resize)"},
		{spec: task.Spec{Handler: "resize", Payload: []byte(`{"width":100}`)}, want: `(handler resize) {"width":100}`},
		{spec: task.Spec{Shell: "\x1b[31mred and long, longer, longest"}, want: " [31mred and long, longer, lo…"},
	}
	for _, tt := range tests {
		if got := console.Abbreviate(SpecCommand(tt.spec), 30); got != tt.want {
			t.Errorf("shown as %q, want %q", got, tt.want)
		}
	}
}
