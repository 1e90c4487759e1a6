package view

import (
	"testing"

	"github.com/mwqueue/mw/submit"
)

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
		if got := ReasonText(tt.r); got != tt.want {
			t.Errorf("%+v is %q in words, want %q", tt.r, got, tt.want)
		}
	}
}
