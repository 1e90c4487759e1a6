package foreground

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func TestProgressText(t *testing.T) {
	ten := task.Spec{Array: &task.Array{Count: 10}}
	tests := []struct {
		of   submit.Task
		want string
	}{
		{submit.Task{}, ""},
		{submit.Task{Progress: &task.Progress{Part: 0.4, Text: "page 3"}}, "[40% page 3] "},
		{submit.Task{Spec: ten}, "[10 elements] "},
		{submit.Task{Spec: ten, ElementsRunning: 2}, "[10 elements, 2 running] "},
		{submit.Task{Spec: ten, ElementsRunning: 2, Elements: &array.Counts{Done: 5, Failed: 1, Left: 4}}, "[5 of 10 done, 1 failed, 2 running, 4 left] "},
		{submit.Task{Elements: &array.Counts{Done: 10}}, "[10 of 10 done] "}, // An array in the history has counts but no spec.
	}
	for _, tt := range tests {
		if got := view.ProgressText(ops.NewTask(tt.of, time.Now())); got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
	if got, want := progressBar(task.Progress{Part: 0.29, Text: "page 3"}, 79), " 29% [=====               ] page 3"; got != want {
		t.Errorf("the bar is %q, want %q", got, want)
	}
}

// An array counts as its number of elements. An array that never started counts as one task.
func TestACountdownCountsElements(t *testing.T) {
	c := NewWaitProgress(nil, []task.ID{"a", "b", "c", "d"})
	c.End(submit.Result{ID: "a", Status: task.StatusFailed, Last: task.Attempt{Elements: array.Counts{Done: 5, Failed: 1, Dead: 1, Skipped: 1}.Encode()}})
	c.End(submit.Result{ID: "b", Status: task.StatusDone})
	c.End(submit.Result{ID: "c", Status: task.StatusSkipped})
	if want := (console.Progress{All: 10, Done: 6, Failed: 2, Other: 2}); c.ended != want || len(c.open) != 1 {
		t.Errorf("%+v have ended and %d are open, want %+v and 1", c.ended, len(c.open), want)
	}
}
