package view

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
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
		if got := console.Abbreviate(ops.NewTask(submit.Task{Spec: tt.spec}, time.Now()).Command, 30); got != tt.want {
			t.Errorf("shown as %q, want %q", got, tt.want)
		}
	}
}

func TestReasonNamesTheCommandThatHelps(t *testing.T) {
	for _, tt := range []struct {
		r    submit.Reason
		want string
	}{
		{submit.Reason{}, ""},
		{submit.Reason{Obstacle: submit.Limited, Text: "waits for license"}, "waits for license (mw limit)"},
		{submit.Reason{Obstacle: submit.QueuePaused, Text: "queue gpu is paused", Queue: "gpu"}, "queue gpu is paused (mw queue resume gpu)"},
		{submit.Reason{Obstacle: submit.BacksOff, Text: "backs off"}, "backs off"},
		{submit.Reason{Obstacle: submit.Behind, Text: "waits for 41", Task: "task-0000000041"}, "waits for 41 (mw explain 41)"},
		{submit.Reason{Obstacle: submit.NoWorker, Text: "all are drained", Worker: "w1-0a0a0a0a"}, "all are drained (mw undrain w1-0a0a0a0a)"},
	} {
		if got := ReasonText(ops.NewReason(tt.r), time.Now()); got != tt.want {
			t.Errorf("ReasonText(%+v) = %q, want %q", tt.r, got, tt.want)
		}
	}
}

func TestCommandTextOmitsWireFields(t *testing.T) {
	call := ops.Task{Spec: task.Spec{Name: "n", Handler: "f", Payload: []byte(`{"a":1,"$has_results":{"mwqueue":1}}`)}}
	if got, want := CommandText(call), `n: (handler f) {"a":1}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got, want := CommandText(ops.Task{Command: "(not kept in the history)"}), "(not kept in the history)"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
